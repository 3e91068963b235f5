package topology

import "github.com/perdure/perdure/internal/amqp/wire"

// WithPolicy returns a copy of the queue with another policy.
func (q *Queue) WithPolicy(policy wire.Table) *Queue {
	changed := *q
	changed.Policy, changed.Settings = policy, settingsOf(policy+q.Args)
	return &changed
}

// CheckImport is CheckDeclaration for an import. It also checks the values of the policy.
func (t *Topology) CheckImport(d *Declaration) (*Queue, error) {
	effective := *d
	effective.Args = d.Policy + d.Args
	if err := validate(&effective, t.describe("queue", d.Name)); err != nil {
		return nil, err
	}
	return t.CheckDeclaration(d)
}

// Imported returns a queue after an import that has some values for it. The policies of the topology come first.
func (t *Topology) Imported(q *Queue, values wire.Table) *Queue {
	if wanted := t.policies.Wanted(q); wanted.Governed || q.Governed {
		return wanted
	}
	if t.DefaultQueueType() == quorum && values.Without(typeArgument) == q.Policy {
		return q
	}
	return q.WithPolicy(values)
}

// ImportExchange is DeclareExchange, but also gives an existing exchange the policy of x. The policies of the topology come first.
func (e *Editor) ImportExchange(x Exchange) error {
	if v := x.Policy.Get(alternateExchange); v.Kind != 0 && exchangeName(v) != "" {
		return invalidArgument(alternateExchange, e.describe("exchange", x.Name), exchangeName(v))
	}
	if err := e.compareTypeArguments(&x); err != nil {
		return err
	}
	x = *e.governed(&x)
	if err := e.DeclareExchange(x); err != nil {
		return err
	}
	if old := *e.exchanges[x.Name]; old.ID != "" && old.Policy != x.Policy {
		old.Policy = x.Policy
		e.PutExchange(old)
	}
	return nil
}
