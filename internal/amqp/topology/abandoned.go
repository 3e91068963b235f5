package topology

import (
	"maps"
	"slices"
)

// The clients of a lost gateway have not left on purpose. They are about to return, or a restore has brought their entries back.
// So the loss of a gateway itself deletes nothing with auto-delete. Neither does its orderly stop.
//
// A durable queue stays until its next consumers have left, as it does when its node of RabbitMQ dies. Another queue, or an exchange, is marked
// as abandoned. The sweeper deletes it a little later, unless a client has declared or used it. For example, a client that recovers declares its
// exchange, waits for the name of its exclusive queue, and binds the two. The old queue was the exchange's last one, and the binding must not fail.

// RemoveGateway removes a gateway with its consumers and its exclusive queues.
func (e *Editor) RemoveGateway(id string) error {
	defer func(before bool) { e.Abandons = before }(e.Abandons)
	e.Abandons = true
	for owner := range e.owned {
		if owner.Gateway == id {
			if err := e.DeleteExclusiveQueues(owner); err != nil {
				return err
			}
		}
	}
	for _, c := range e.consumers {
		if c.Owner.Gateway == id {
			if err := e.RemoveConsumers(c.ID); err != nil {
				return err
			}
		}
	}
	if e.gateways[id] != nil {
		e.put(GatewayPrefix+id, "")
	}
	return nil
}

// outlives reports whether a queue with auto-delete stays after its last consumer.
// A gateway that has taken a new id has lost the consumers of its former id.
func (e *Editor) outlives(c *Consumer) bool {
	lost := e.Abandons || c.Owner.Gateway != e.Self
	return lost && e.Alive(c.Queue)
}

// abandon removes the last consumer of a queue with auto-delete, after the loss of its gateway.
// Release 0.4.0 let a durable queue end with such a consumer. For the consumers of its gateways, an empty one still does.
func (e *Editor) abandon(c *Consumer) {
	e.put(ConsumerPrefix+c.ID, "")
	e.Use(c.Queue)
	q, gateway := *e.queues[c.Queue], e.gateways[c.Owner.Gateway]
	if !q.Durable || gateway != nil && !gateway.Answers {
		q.Abandoned = true
		e.PutQueue(q)
	}
}

func (e *Editor) setAbandoned(x Exchange, abandoned bool) {
	if x.Abandoned != abandoned {
		x.Abandoned = abandoned
		e.PutExchange(x)
	}
}

// Abandoned returns the abandoned queues and exchanges, in any order.
func (t *Topology) Abandoned() ([]*Queue, []*Exchange) {
	return slices.Collect(maps.Values(t.abandonedQueues)), slices.Collect(maps.Values(t.abandonedExchanges))
}

// ClearQueue deletes an abandoned queue, or removes the mark if it has a consumer. A durable one gets unless as its Unless instead, so it stays with 0.
func (e *Editor) ClearQueue(id string, unless int64) error {
	q := e.abandonedQueues[id]
	switch {
	case !e.Alive(id):
		return e.DeleteQueue(id) // its further steps
	case q == nil:
	case e.Consumers(id) > 0:
		e.Use(id)
	case q.Durable:
		e.Use(id)
		e.DeleteUnless(id, unless)
	default:
		return e.DeleteQueue(id)
	}
	return nil
}

// ClearExchange deletes an abandoned exchange by its id, or removes the mark if it has a binding.
func (e *Editor) ClearExchange(id string) error {
	x := e.abandonedExchanges[id]
	if x == nil {
		return nil
	}
	if len(e.from[x.Name]) > 0 {
		e.setAbandoned(*x, false)
		return nil
	}
	return e.DeleteExchange(x.Name, false)
}
