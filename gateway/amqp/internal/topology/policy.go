package topology

import "github.com/perdure/perdure/gateway/amqp/internal/wire"

// WithPolicy returns a copy of the queue with another policy.
func (q *Queue) WithPolicy(policy wire.Table) *Queue {
	changed := *q
	changed.Policy, changed.Settings = policy, settingsOf(policy+q.Args)
	return &changed
}

// JudgeWithPolicy is Judge for an import. It also checks the values of the policy.
func (t *Topology) JudgeWithPolicy(d *Declaration) (*Queue, error) {
	effective := *d
	effective.Args = d.Policy + d.Args
	if err := validate(&effective, t.describe("queue", d.Name)); err != nil {
		return nil, err
	}
	return t.Judge(d)
}

// ImportExchange is DeclareExchange, but also gives an existing exchange the policy of x.
func (e *Editor) ImportExchange(x Exchange) error {
	if v := x.Policy.Get(alternateExchange); v.Kind != 0 && exchangeName(v) != "" {
		return invalidArgument(alternateExchange, e.describe("exchange", x.Name), exchangeName(v))
	}
	if err := e.DeclareExchange(x); err != nil {
		return err
	}
	if old := *e.exchanges[x.Name]; old.ID != "" && old.Policy != x.Policy {
		old.Policy = x.Policy
		e.PutExchange(old)
	}
	return nil
}
