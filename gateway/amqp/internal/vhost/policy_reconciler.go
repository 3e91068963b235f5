package vhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// A policy is one entry, but each of its queues has a durable whose rules must follow. No transaction can change both.
//
// So the active gateway changes each queue in three steps: it marks the entry, changes the durable, and stores the result in the entry.
// The invariant: an entry without the mark agrees with its durable. Each change of an entry depends on what the gateway has seen there,
// the leader refuses a gateway's rules for an entry without the mark, and a gateway that was overtaken sets the mark again.
//
// For example, a gateway dies after it has given a durable a limit, and the operator deletes that policy. The next gateway finds the mark,
// and removes the limit.
//
// A late call with that limit would delete messages, which no later step brings back. So the log takes a gateway's rules only while
// the policies are those that the gateway has read.

const (
	// reconciledAtOnce is how many queues change at once. Their entries share transactions.
	reconciledAtOnce = 64
	// reconcileAgain is the least time between two tries for a queue that is not finished.
	reconcileAgain = time.Second
	// rulesTime ends the tries to change a durable, so that the next pass can begin.
	rulesTime = 5 * time.Second
	// policyTimeout is how long AwaitPolicies waits without progress.
	policyTimeout = 10 * time.Second
)

var errOvertaken = errors.New("the queue or its policies have changed meanwhile")

// policyReconciler makes the queues follow their policies while its gateway is the active one. The goroutine that has set busy owns the other fields.
type policyReconciler struct {
	busy     atomic.Bool
	policies topology.PolicySet // that all queues were compared with
	fence    client.Fence       // of that turn
	compared time.Time          // zero if the comparison must be repeated
	again    time.Time          // the next try
	last     string             // error
}

// reconcilePolicies begins a pass over the queues if one is due. The pass runs beside the sweeper, because it may change thousands.
func (s *sweeper) reconcilePolicies() {
	r := &s.reconciler
	if !s.raised() || !r.busy.CompareAndSwap(false, true) {
		return
	}
	var queues []*topology.Queue
	began := time.Now()
	s.View(func(t *topology.Topology) {
		changed := r.fence != s.fence || !slices.Equal(r.policies, t.Policies())
		switch {
		case !changed && began.Before(r.again):
		case changed || began.Sub(r.compared) > checkEvery:
			r.policies, r.fence, r.compared = t.Policies(), s.fence, began
			queues = slices.Collect(t.AllQueues())
		default:
			queues = slices.Collect(t.Unfinished())
		}
	})
	if len(queues) == 0 {
		r.busy.Store(false)
		return
	}
	const work = "apply the policies"
	s.repeat(work, func() error {
		defer r.busy.Store(false)
		err := s.applyPolicies(r.policies, queues)
		r.again = time.Now().Add(reconcileAgain + min(4*time.Since(began), policyTimeout/2))
		if err != nil {
			r.compared = time.Time{}
		}
		if !errors.Is(err, errOvertaken) {
			s.warn(work, err, &r.last)
		}
		return nil
	})
}

// applyPolicies changes the queues that differ from their policies. Those whose backlog may become dead letters come last,
// because the targets of these letters may lose a limit.
func (h *Host) applyPolicies(policies topology.PolicySet, queues []*topology.Queue) error {
	var first, last []*topology.Queue
	for _, q := range queues {
		switch wanted := policies.Wanted(q); {
		case wanted == q:
		case wanted.DeadLetters && (q.Changing() || wanted.LoweredFrom(&q.Settings) != topology.Lowered{}):
			last = append(last, q)
		default:
			first = append(first, q)
		}
	}
	if len(first)+len(last) == 0 {
		return nil
	}
	revision, err := h.revisionOf(policies)
	if err != nil {
		return err
	}
	var waiting Waiting
	if slices.ContainsFunc(first, func(q *topology.Queue) bool { return q.DeadLetters }) {
		if waiting, err = h.WaitingLetters(h.ctx); err != nil {
			return err
		}
	}
	for _, phase := range [][]*topology.Queue{first, last} {
		for part := range slices.Chunk(phase, reconciledAtOnce) {
			errs := make([]error, len(part))
			var all sync.WaitGroup
			for i, q := range part {
				all.Go(func() { errs[i] = h.applyPolicy(revision, q, policies.Wanted(q), waiting[q.ID]) })
			}
			all.Wait()
			if err := cmp.Or(errs...); err != nil {
				return err
			}
		}
	}
	return nil
}

// revisionOf returns the revision of the stored policies, or errOvertaken if they differ from these.
func (h *Host) revisionOf(policies topology.PolicySet) (uint64, error) {
	stored, err := h.m.Get(h.ctx, topology.PoliciesKey)
	if err != nil {
		return 0, err
	}
	return uint64(stored.Revision), h.Read(func(t *topology.Topology) error {
		if !slices.Equal(policies, t.Policies()) {
			return errOvertaken
		}
		return nil
	})
}

// possible returns as much of the wanted settings as a queue can get now. So a limit that must wait delays no dead letter exchange.
func (h *Host) possible(q, wanted *topology.Queue, letters LetterCounts) (*topology.Queue, error) {
	if wanted.Policy == q.Policy {
		return wanted, nil
	}
	d, err := h.durable(q)
	next := wanted
	if needsEmpty(d, WithLimits(next, q.Unchanged(next.Policy), d.Rules)) {
		next = next.WithoutByteLimit(q)
		next.Governed, next.Hindrance = true, errNotEmpty.Error()
	}
	if q.DeadLetters && !next.DeadLetters && (hasLetters(q, d) || letters.From > 0) {
		next = next.WithLettersOf(q)
		next.Governed, next.Hindrance = true, errLettersWait.Error()
	}
	return next, err
}

// applyPolicy carries out the three steps for one queue. The first one suffices if its settings stay.
func (h *Host) applyPolicy(policiesRevision uint64, q, wanted *topology.Queue, letters LetterCounts) error {
	next, err := h.possible(q, wanted, letters)
	if err != nil {
		return err
	}
	marked := next
	if next.Policy != q.Policy {
		marked = q.WithPolicy(q.Towards(next.Policy))
		marked.Governed, marked.Inherited = true, next.Inherited
	}
	alive := false
	err = h.Change(func(e *topology.Editor) error {
		now := e.QueueByID(q.ID)
		alive = e.Alive(q.ID)
		if !alive {
			return nil
		}
		if now.Policy != q.Policy && now.Policy != marked.Policy || e.Policies().Wanted(now).Effect != wanted.Effect {
			return errOvertaken
		}
		putPolicyOf(e, marked)
		return nil
	})
	if err != nil || !alive || marked == next {
		return err
	}
	ctx, cancel := context.WithTimeout(h.ctx, rulesTime)
	defer cancel()
	switch err := h.changeRules(ctx, policiesRevision, q, next); {
	case errors.Is(err, client.ErrNoSuchDurable), errors.Is(err, errNotEmpty):
		return nil // the mark stays, so a later pass continues
	case errors.Is(err, client.ErrConflict):
		return errOvertaken
	case errors.Is(err, errLettersWait), errors.Is(err, client.ErrInvalidArgument):
		next = new(*marked)
		next.Effect, next.Hindrance = wanted.Effect, err.Error()
	case err != nil:
		return cmp.Or(h.finishPolicy(marked, marked), fmt.Errorf("queue %q: %w", q.Name, err))
	}
	return h.finishPolicy(marked, next)
}

// finishPolicy is the third step. If another gateway has changed the entry since the first one, either may have been the last at the durable.
func (h *Host) finishPolicy(marked, next *topology.Queue) error {
	return h.Change(func(e *topology.Editor) error {
		switch now := e.QueueByID(marked.ID); {
		case !e.Alive(marked.ID):
		case now.Policy == marked.Policy:
			putPolicyOf(e, next)
		case now.Policy != next.Policy:
			// A new value of "again" also fails the third step of a gateway that is between its steps.
			doubted := now.WithPolicy(now.Towards(wire.NewTable(wire.Field{Name: "again", Value: wire.String(randomID())})))
			doubted.Governed = true
			putPolicyOf(e, doubted)
		}
		return nil
	})
}

// putPolicyOf stores the fields of q that concern policies. The other fields of its entry may be newer.
func putPolicyOf(e *topology.Editor, q *topology.Queue) {
	now := *e.QueueByID(q.ID)
	now.Policy, now.Effect, now.Governed, now.Hindrance = q.Policy, q.Effect, q.Governed, q.Hindrance
	now.Inherited = q.Inherited
	e.PutQueue(now)
}

// Lag is a queue whose settings differ from its policies.
type Lag struct{ Queue, Why string }

// Lags returns those of some queues that lag, by their names. open counts the queues that the active gateway has yet to try.
func Lags(policies topology.PolicySet, queues []*topology.Queue) (lags []Lag, open int) {
	for _, q := range queues {
		wanted := policies.Wanted(q)
		if wanted == q {
			continue
		}
		why := q.Hindrance
		if why == "" || q.Effect != wanted.Effect {
			why = "no server with --listen-amqp has changed it yet"
			open++
		}
		if q.Policy != wanted.Policy {
			lags = append(lags, Lag{q.Name, why})
		}
	}
	slices.SortFunc(lags, func(a, b Lag) int { return cmp.Compare(a.Queue, b.Queue) })
	return lags, open
}

// AwaitPolicies waits until the active gateway has tried each queue, or makes no progress, or the host closes. It returns the queues that still lag.
func (h *Host) AwaitPolicies() []Lag {
	fewest, progress := topology.MaxQueues+1, time.Now()
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, pause) {
		var policies topology.PolicySet
		var queues []*topology.Queue
		h.View(func(t *topology.Topology) { policies, queues = t.Policies(), slices.Collect(t.AllQueues()) })
		lags, open := Lags(policies, queues)
		if open < fewest {
			fewest, progress = open, time.Now()
		}
		if open == 0 || time.Since(progress) > policyTimeout || h.sleep(wait) != nil {
			return lags
		}
	}
}
