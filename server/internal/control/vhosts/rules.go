package vhosts

import (
	"cmp"
	"context"
	"strconv"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
)

// Gateways rely on the matcher of a queue's durable, and on some of its rules. A change may leave these as they are, or give them the values that the queue
// needs. All other rules act on the queue as on any durable. For example, an operator may add a backoff, but may not remove dead_letter.

// boundRule is a rule on which gateways rely, with its value as --rule takes it. The value is "" if the rule is not set.
type boundRule struct{ key, value string }

func boundRules(r realm.Rules) []boundRule {
	when := func(set bool, value string) string {
		if set {
			return value
		}
		return ""
	}
	return []boundRule{
		{"dead_letter", r.DeadLetter},
		{"dead_letter_expired", when(r.DeadLetterExpired, "true")},
		{"dead_letter_discarded", when(r.DeadLetterDiscarded, "true")},
		{"discard", when(r.DiscardRefuse, "refuse")},
		{"spare_held", when(r.SpareHeld, "true")},
		{"durable_ttl", when(r.DurableTTL != 0, strconv.FormatInt(r.DurableTTL.Milliseconds(), 10)+"ms")},
	}
}

// needed returns the bound rules that a queue needs beside the limits of r.
func (h *host) needed(q *topology.Queue, r realm.Rules) []boundRule {
	limited := r.MessageLimit > 0 || r.ByteLimit > 0
	needs := realm.Rules{SpareHeld: true, DiscardRefuse: limited && q.Refuses}
	if q.DeadLetters {
		needs.DeadLetter, needs.DeadLetterExpired, needs.DeadLetterDiscarded = h.letters, true, limited && !q.Refuses
	}
	return boundRules(needs)
}

func (c queueCall) change(ctx context.Context, m *perdurepb.ChangeDurableRequest) error {
	d, err := c.lookUp(ctx, m.GetDurable())
	if d == nil || !d.listed() && !d.awaited {
		return cmp.Or(err, c.refuseBuffer(m.GetDurable()))
	}
	m.Durable = d.durable
	matcher, err := message.ParseMatcher(m.GetMatcher())
	if err == nil && m.GetMatcher() != "" && matcher.String() != queuename.Matcher(d.queue.ID) {
		return refusal("the bindings of queue %q in virtual host %s choose its messages, and another matcher would cut it off; "+
			"list them with %s, and add some with perdure amqp import", d.queue.Name, c.name, c.command("bindings", "--queue", d.queue.Name))
	}
	if rules, err := realm.ParseRules(m.GetRules()); err == nil && m.GetRules() != "" && !d.queue.Changing() {
		has, needs := boundRules(d.rules), c.needed(&d.queue, rules)
		for i, rule := range boundRules(rules) {
			if rule != has[i] && rule != needs[i] {
				return refusal("the arguments of queue %q in virtual host %s decide its rule %s; leave that rule as it is, "+
					"or give the queue a policy with perdure amqp policy set", d.queue.Name, c.name, rule.key)
			}
		}
	}
	return nil // the handler explains a matcher or rules that do not parse
}

// refuseOutdated refuses a gateway's change of a queue's durable unless the entry announces one.
// That gateway was cut off, and another has finished its work.
func (hs *Hosts) refuseOutdated(ctx context.Context, request any) error {
	m, ok := request.(*perdurepb.ChangeDurableRequest)
	if !ok {
		return nil
	}
	h := hs.hostOf(m.GetEndpoint())
	if h == nil || m.GetEndpoint() != h.messages {
		return nil
	}
	d, err := queueCall{h, hs.finder}.lookUp(ctx, m.GetDurable())
	if d != nil && d.listed() && !d.queue.Changing() {
		return refusal("another server has already given queue %q of virtual host %s its policy", d.queue.Name, h.name)
	}
	return err
}

// OnPolicies returns the condition that the policies of a virtual host still have a revision. t has its store of messages.
func (hs *Hosts) OnPolicies(ctx context.Context, t *route.Target, revision uint64) (*statepb.Condition, error) {
	h := hs.hostOf(t.Store.Name)
	if h == nil {
		return nil, refusal("store %s belongs to no virtual host, so it has no policies; leave that field out", t.Store.Name)
	}
	var c *statepb.Condition
	err := t.Do(ctx, func(svc *service.Core) {
		if entries, here := h.topologyIn(svc.Machine); here {
			c = &statepb.Condition{Store: entries.Store(), Durable: entries.ID(), Key: topology.PoliciesKey, Revision: revision}
		}
	})
	if err != nil {
		return nil, err
	}
	if c == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet, or not any more; try again", t.Cluster.Name, h.topology)
	}
	return c, nil
}
