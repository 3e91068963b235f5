package amqptool

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// PolicyPlan says what a change of a policy does. Its counts are those of the moment before the change.
type PolicyPlan struct {
	VHost     string       `json:"vhost"`
	Name      string       `json:"name"`
	Operator  bool         `json:"operator"`
	Action    string       `json:"action"` // create, change, delete or none
	DryRun    bool         `json:"dry_run"`
	Queues    int          `json:"queues"` // whose settings change
	Exchanges int          `json:"exchanges"`
	Removes   uint64       `json:"removes"` // the sums of all losses
	AtRisk    uint64       `json:"at_risk"`
	Losses    []PolicyLoss `json:"losses"` // the largest
	Warnings  []string     `json:"warnings"`
	Waiting   []string     `json:"waiting"` // as in PolicyList, after the change

	concerns map[string]bool // the names of queues
	overdue  []string        // the queues whose oldest message is beyond their new time to live
}

// PolicyLoss counts the ready messages that a queue loses by stricter limits.
type PolicyLoss struct {
	Queue       string `json:"queue"`
	Removes     uint64 `json:"removes"`      // beyond max-length
	AtRisk      uint64 `json:"at_risk"`      // the others, if a limit of time, bytes or deliveries may remove them
	DeadLetters bool   `json:"dead_letters"` // the queue has a dead letter exchange
}

// planPolicy tries a change on a copy of the topology.
func planPolicy(ctx context.Context, h *vhost.Host, change *PolicyChange, do vhost.Operation) (*PolicyPlan, error) {
	e, err := h.Draft()
	if err != nil {
		return nil, err
	}
	before, exchanges := e.Policies(), slices.Collect(e.AllExchanges())
	if err := do(e); err != nil {
		return nil, err
	}
	plan := &PolicyPlan{
		VHost: h.Name, Name: change.Name, Operator: change.Operator, Action: "change", DryRun: change.DryRun,
		Losses: []PolicyLoss{}, Waiting: []string{}, concerns: map[string]bool{},
	}
	switch exists := before.Find(change.Name, change.Operator) != nil; {
	case change.Delete && !exists && before.Find(change.Name, !change.Operator) != nil:
		advice := "an operator policy has that name, so add --operator"
		if change.Operator {
			advice = "an ordinary policy has that name, so leave out --operator"
		}
		return nil, refusef("NOT_FOUND", "virtual host %q has no %s %.255q; %s", h.Name, plan.Kind(), change.Name, advice)
	case change.Delete && !exists:
		return nil, refusef("NOT_FOUND", "virtual host %q has no %s %.255q; perdure amqp policy ls lists them", h.Name, plan.Kind(), change.Name)
	case change.Delete:
		plan.Action = "delete"
	case !exists:
		plan.Action = "create"
	case e.Edits() == 0:
		plan.Action = "none"
	}
	for _, x := range exchanges {
		if e.Exchange(x.Name).Policy != x.Policy {
			plan.Exchanges++
		}
	}
	if err := plan.countLosses(ctx, h, e.Topology, plan.compareQueues(e.Topology, before, slices.Collect(e.AllQueues()))); err != nil {
		return nil, fmt.Errorf("cannot count the messages that the policy removes, so nothing was changed: %w", err)
	}
	return plan, nil
}

// ImportEffects is what an import does to queues and their messages.
type ImportEffects struct {
	Notes   []string
	Overdue error // not nil if a new time to live removes messages at once
}

// refuseOverdue returns an error if a new time to live removes messages at once. RabbitMQ would keep them, so its tools expect no loss.
func (plan *PolicyPlan) refuseOverdue() error {
	if len(plan.overdue) == 0 {
		return nil
	}
	return refusef("WOULD_DELETE", "nothing was changed: unlike in RabbitMQ, the message-ttl would also remove the older messages of queue %q (queues: %d); "+
		"consume them first, or accept the loss with perdure amqp policy or perdure amqp import", slices.Min(plan.overdue), len(plan.overdue))
}

// EffectsOfImport says what an import does. t is the topology after it; the policies and queues are those before it.
func EffectsOfImport(ctx context.Context, h *vhost.Host, t *topology.Topology, before topology.PolicySet, queues []*topology.Queue) (ImportEffects, error) {
	plan := &PolicyPlan{concerns: map[string]bool{}}
	if err := plan.countLosses(ctx, h, t, plan.compareQueues(t, before, queues)); err != nil {
		return ImportEffects{}, fmt.Errorf("cannot count the messages that the policies remove, so nothing was changed: %w", err)
	}
	notes := plan.Warnings
	if len(plan.Losses) > 1 {
		notes = append(notes, fmt.Sprintf("the limits remove %d of all waiting messages, and put %d more at risk", plan.Removes, plan.AtRisk))
	}
	for _, l := range plan.Losses {
		fate := "are deleted"
		if l.DeadLetters {
			fate = "become dead letters"
		}
		notes = append(notes, fmt.Sprintf("the limits of queue %q remove %d of its messages, and put %d more at risk; they %s", l.Queue, l.Removes, l.AtRisk, fate))
	}
	return ImportEffects{notes, plan.refuseOverdue()}, nil
}

// Kind returns "policy" or "operator policy".
func (plan *PolicyPlan) Kind() string {
	if plan.Operator {
		return "operator policy"
	}
	return "policy"
}

// compareQueues counts the queues that change, and warns of surprises. t is the topology after the change.
// It returns the queues that may get a stricter limit.
func (plan *PolicyPlan) compareQueues(t *topology.Topology, before topology.PolicySet, queues []*topology.Queue) (stricter []*topology.Queue) {
	warnings, own := map[string]int{}, t.Policies().Find(plan.Name, plan.Operator)
	for _, q := range queues {
		if own != nil {
			if why := own.PassedOver(q); why != "" {
				warnings[why]++
			}
		}
		old, next := before.Wanted(q), t.Policies().Wanted(t.QueueByID(q.ID))
		applies := !plan.Operator && next.Effect.Policy == plan.Name || plan.Operator && next.Effect.OperatorPolicy == plan.Name
		plan.concerns[q.Name] = applies || old.Policy != next.Policy
		if old.Policy == next.Policy {
			continue
		}
		plan.Queues++
		lowered := next.LoweredFrom(&q.Settings)
		if lowered.Expires || q.Refuses != next.Refuses || q.Unchanged(next.Policy) != topology.AllLimits {
			stricter = append(stricter, q)
		}
		if lowered.Expires {
			warnings[fmt.Sprintf("queues are deleted with their messages after %v without use", next.Expires)]++
		}
		if old.DeadLetters && !next.DeadLetters {
			warnings["queues lose their dead letter exchange, and then delete rejected and expired messages"]++
		}
		if next.DeadLetters && t.Exchange(next.DeadExchange) == nil {
			warnings[fmt.Sprintf("the dead letter exchange %q does not exist, so dead letters have no route", next.DeadExchange)]++
		}
		if was, now := old.Effect.Policy, next.Effect.Policy; was != now && was != "" && now != "" {
			warnings[fmt.Sprintf("policy %q replaces all keys of policy %q, because a queue has only one", now, was)]++
		}
	}
	plan.Warnings = []string{}
	for _, text := range slices.Sorted(maps.Keys(warnings))[:min(len(warnings), namedQueues)] {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s (queues: %d)", text, warnings[text]))
	}
	return stricter
}

func (plan *PolicyPlan) countLosses(ctx context.Context, h *vhost.Host, t *topology.Topology, queues []*topology.Queue) error {
	ready, rules, ages := make([]uint64, len(queues)), make([]client.Rules, len(queues)), make([]time.Duration, len(queues))
	err := h.Describe(ctx, queues, func(i int, d *client.DurableInfo) {
		ready[i], rules[i] = vhost.Ready(d), d.Rules
		if d.Pending > 0 && d.FirstStamp > 0 {
			ages[i] = time.Since(time.Unix(0, d.FirstStamp))
		}
	})
	if err != nil {
		return err
	}
	letters := map[letterWay]uint64{}
	for i, q := range queues {
		next := t.Policies().Wanted(t.QueueByID(q.ID))
		next = vhost.WithLimits(next, q.Unchanged(next.Policy), rules[i])
		q = vhost.WithLimits(q, topology.AllLimits, rules[i])
		loss, lowered := PolicyLoss{Queue: q.Name, DeadLetters: next.DeadLetters}, next.LoweredFrom(&q.Settings)
		if lowered.Length {
			loss.Removes = ready[i] - min(ready[i], uint64(next.MaxLength))
		}
		if lowered.TTL && ages[i] > next.TTL {
			plan.overdue = append(plan.overdue, q.Name)
		}
		if lowered.TTL || lowered.Expires || lowered.Deliveries || lowered.Bytes && q.MaxBytes > 0 { // a first limit of bytes waits for an empty queue
			loss.AtRisk = ready[i] - loss.Removes
		}
		if loss.Removes+loss.AtRisk > 0 {
			plan.Losses = append(plan.Losses, loss)
			plan.Removes += loss.Removes
			plan.AtRisk += loss.AtRisk
			if way, known := wayOf(next); known {
				letters[way] += loss.Removes + loss.AtRisk
			}
		}
	}
	plan.followLetters(t, letters)
	slices.SortFunc(plan.Losses, func(a, b PolicyLoss) int {
		return cmp.Or(cmp.Compare(b.Removes, a.Removes), cmp.Compare(b.AtRisk, a.AtRisk), cmp.Compare(a.Queue, b.Queue))
	})
	plan.Losses = plan.Losses[:min(len(plan.Losses), namedQueues)]
	return nil
}

// followLetters warns if the dead letters of a change reach no queue, or one that drops its head. letters counts them by their ways.
func (plan *PolicyPlan) followLetters(t *topology.Topology, letters map[letterWay]uint64) {
	if len(letters) == 0 {
		return
	}
	w, warnings := newLetterWays(t), map[string]uint64{}
	for way, n := range letters {
		ids := w.queues(way)
		if len(ids) == 0 && t.Exchange(way.exchange) != nil { // compareQueues names a missing one
			warnings[fmt.Sprintf("exchange %q routes the dead letters to no queue, so they may be deleted", way.exchange)] += n
		}
		slices.Sort(ids)
		for _, id := range slices.Compact(ids) {
			if q := t.QueueByID(id); q != nil && dropsHead(t.Policies().Wanted(q)) {
				warnings[fmt.Sprintf("queue %q gets dead letters, and drops its oldest messages at its own limit; the counts do not include these", q.Name)] += n
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(warnings))[:min(len(warnings), namedQueues)] {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s (dead letters: up to %d)", text, warnings[text]))
	}
}
