package vhost

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/topology"
	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// SetPolicy gives an existing queue another policy, which also applies to its backlog.
//
// While the rules of the durable change, the entry has both policies, so the dead letters of either find their exchange.
// It also has a mark, so that it equals no policy: after a failure, the next import repeats the change.
func (h *Host) SetPolicy(q *topology.Queue, policy wire.Table) error {
	set := func(policy wire.Table) error {
		return h.Change(func(e *topology.Editor) error {
			if e.Alive(q.ID) {
				e.PutQueue(*e.QueueByID(q.ID).WithPolicy(policy))
			}
			return nil
		})
	}
	if err := set(q.Policy.With(append(policy.Fields(), wire.Field{Name: "changing", Value: wire.Bool(true)})...)); err != nil {
		return err
	}
	if _, err := h.c.ChangeDurable(h.ctx, h.Messages, q.DurableName(), client.WithRules(h.rules(q.WithPolicy(policy)))); err != nil {
		return err
	}
	return set(policy)
}
