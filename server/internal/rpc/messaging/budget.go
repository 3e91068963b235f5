package messaging

import (
	"context"
	"slices"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// freeMessages is how many messages every batch and transaction may have. A publisher's batch of 64 KiB has fewer.
	freeMessages = 16384
	// maxCommandSteps bounds the matching of one batch or transaction, which every replica does in one turn.
	maxCommandSteps = freeMessages * message.MaxMatchSteps
)

// budgets keeps new durables within the budget for matchers. The leader judges one durable of a cluster at a
// time, and counts those that it has proposed and not applied. A new leader has applied all earlier ones.
type budgets struct {
	// turns has a chan []creation for the id of each cluster. The channel holds the list while no creation is judged.
	turns sync.Map
}

// creation is a durable that has passed the budget, and that its store may not have yet.
type creation struct {
	store uint64
	cost  message.Cost // of its matcher alone
	ended chan struct{}
}

func (c creation) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// claimant is a durable that is to get a matcher.
type claimant struct {
	name    string
	matcher *message.Matcher
	changes bool // the durable exists. Its present matcher counts too, because that stays until the command is applied
}

// propose proposes the command that creates or changes a durable, unless its matcher exceeds the budget.
func (b *budgets) propose(ctx context.Context, t *route.Target, c claimant, command []byte) (store.Result, error) {
	if c.matcher.All() {
		return t.Propose(ctx, command)
	}
	own := creation{store: t.Store.ID, cost: new(message.Index).CostWith(c.matcher), ended: make(chan struct{})}
	defer close(own.ended)
	if err := b.admit(ctx, t, c, own); err != nil {
		return store.Result{}, err
	}
	return t.Propose(context.WithoutCancel(ctx), command) // the durable of a client that has left still counts
}

// admit adds own to the creations of the cluster, or returns why it does not fit.
func (b *budgets) admit(ctx context.Context, t *route.Target, d claimant, own creation) error {
	fresh := make(chan []creation, 1)
	fresh <- nil
	found, _ := b.turns.LoadOrStore(t.Cluster.ID, fresh)
	turn := found.(chan []creation)
	var open []creation
	select {
	case open = <-turn:
		defer func() { turn <- open }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for {
		open = slices.DeleteFunc(open, creation.hasEnded)
		var exists bool
		var now, with, others message.Cost
		if err := t.Do(ctx, func(svc *service.Core) {
			_, exists = svc.DurableByName(t.Store.ID, d.name)
			if exists = exists && !d.changes; !exists {
				now, with, others = svc.MatchingWith(t.Store.ID, d.matcher)
			}
		}); err != nil {
			return err
		}
		if f := overBudget(t, d, now, with, others); f != nil {
			return f
		}
		// The sum overstates the open creations: a message seldom reaches them all, and the store may have them already.
		for _, c := range open {
			if c.store == own.store {
				with = with.Plus(c.cost)
			} else {
				others = others.Plus(c.cost)
			}
		}
		if exists || len(open) == 0 || with.Excess() == "" && with.Plus(others).ClusterExcess() == "" {
			open = append(open, own)
			return nil
		}
		for _, c := range open {
			select {
			case <-c.ended:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

// overBudget returns the refusal of a durable with which the matchers of its store cost too much, or nil. A store
// that has too many steps already still takes a durable that adds none.
func overBudget(t *route.Target, d claimant, now, with, others message.Cost) *fault.Fault {
	if with.Steps <= now.Steps {
		with.Steps = 0
	}
	where, why := "store "+t.Store.Name, with.Excess()
	if why == "" {
		where, why = "cluster "+t.Cluster.Name, with.Plus(others).ClusterExcess()
	}
	if why == "" {
		return nil
	}
	done := "created"
	if d.changes {
		done = "changed"
	}
	// Clients would retry STORE_FULL, and those of release 0.6 misread INVALID_MATCHER.
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "durable %s was not %s, because the matchers of %s would cost too much: %s",
		d.name, done, where, why)
}

// checkMatching refuses the batches of one command if their stores may need too long to match them. into has the target of each.
func (p *publishStream) checkMatching(ctx context.Context, batches [][]byte, into ...*route.Target) (refused *fault.Fault, err error) {
	count := func(i int) int {
		h, _ := message.ParseHeader(batches[i]) // it is valid
		return h.Count
	}
	messages, steps := 0, 0
	for i := range batches {
		messages += count(i)
	}
	if messages <= freeMessages {
		return nil, nil
	}
	stepsOf, h := map[string]int{}, p.target.Service
	if err := p.liveness.Hold(func() error {
		return h.Group.Do(ctx, func(cluster.Now) { // the log decides whether a store has moved
			for name, cost := range h.Core.MatchingCosts {
				stepsOf[name] = min(cost.Steps, message.MaxMatchSteps) // a store beyond its budget keeps working
			}
		})
	}); err != nil {
		return nil, err
	}
	for i := range batches {
		if steps += count(i) * stepsOf[into[i].Store.Name]; steps > maxCommandSteps {
			return fault.Newf(perdurepb.Reason_REASON_BATCH_TOO_LARGE, "the matchers of store %s would delay its cluster too long with %d messages at once; "+
				"send at most %d in a batch or transaction", into[i].Store.Name, messages, freeMessages), nil
		}
	}
	return nil, nil
}
