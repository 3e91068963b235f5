package amqpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

func listQueues(c *call) (any, error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	all, err := c.queuesOf(hosts)
	if err != nil {
		return nil, err
	}
	found, err := named(c, all, func(q *queue) string { return q.Name })
	if err == nil {
		found, err = c.count(found)
	}
	if err != nil {
		return nil, err
	}
	return arrange(c, "queue", found, len(all), c.queueRow)
}

func (c *call) queueRow(q *queue) object {
	kind := "classic"
	var limit any
	if q.Quorum {
		kind, limit = "quorum", q.DeliveryLimit
		if q.DeliveryLimit < 0 {
			limit = "unlimited"
		}
	}
	return slices.Concat(object{
		{"name", q.Name}, {"vhost", q.host.Name}, {"type", kind}, {"node", nodeName(c.host.Name())}, {"state", "running"},
		{"durable", q.Durable}, {"auto_delete", q.AutoDelete}, {"exclusive", q.Owner != topology.Owner{}}, {"arguments", declared(q.Args)},
		{"policy", optional(q.Effect.Policy)}, {"operator_policy", optional(q.Effect.OperatorPolicy)}, {"effective_policy_definition", inForce(q.Queue)},
		{"perdure_policy_waits", optional(q.Hindrance)},
		{"delivery_limit", limit}, {"consumers", q.consumers}, {"message_stats", q.stats(&c.query)},
	}, q.lengths(&c.query))
}

// inForce returns the definition of a queue's policies, without a first limit of bytes that waits until the queue is empty.
func inForce(q *topology.Queue) wire.Table {
	if q.Hindrance != "" && q.MaxBytes < 0 {
		return q.Effect.Definition.Without("max-length-bytes")
	}
	return q.Effect.Definition
}

// declared returns arguments without those that the gateway has added for itself.
func declared(args wire.Table) wire.Table {
	return wire.NewTable(slices.DeleteFunc(args.Fields(), func(f wire.Field) bool { return strings.HasPrefix(f.Name, "x-perdure-") })...)
}

func declareQueue(c *call) (any, error) {
	b := c.readBody(maxBody)
	m := &wire.Method{
		ID: wire.QueueDeclare, Queue: c.names["queue"], Durable: b.flag("durable", true), AutoDelete: b.flag("auto_delete", false), Args: b.arguments(),
	}
	if b.err != nil {
		return nil, b.err
	}
	return c.declare(m)
}

func deleteQueue(c *call) (any, error) {
	return c.change(&wire.Method{ID: wire.QueueDelete, Queue: c.names["queue"], IfEmpty: c.query.ifEmpty, IfUnused: c.query.ifUnused})
}

func purgeQueue(c *call) (any, error) {
	return c.change(&wire.Method{ID: wire.QueuePurge, Queue: c.names["queue"]})
}

// exists reports whether a virtual host has the queue and the exchanges of the path.
func (c *call) exists(h *vhost.Host) (found bool) {
	h.View(func(t *topology.Topology) { // a path without an exchange gives the name of the default one
		found = t.Exchange(c.names["exchange"]) != nil && t.Exchange(c.names["destination"]) != nil && (!c.has("queue") || t.Queue(c.names["queue"]) != nil)
	})
	return found
}

// declare carries out a method that may create the object of the path.
func (c *call) declare(m *wire.Method) (any, error) {
	h, err := c.current(c.vhost.Name)
	if err != nil {
		return nil, err
	}
	status := http.StatusCreated
	if c.exists(h) {
		status = http.StatusNoContent
	}
	return status, c.carryOut(h, m)
}

// change carries out a method that needs the objects of the path.
func (c *call) change(m *wire.Method) (any, error) {
	h, err := c.current(c.vhost.Name)
	if err != nil {
		return nil, err
	}
	if !c.exists(h) {
		return nil, errNotFound
	}
	return http.StatusNoContent, c.carryOut(h, m)
}
