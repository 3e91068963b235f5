package amqp

import (
	"errors"
	"fmt"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/audit"
)

// The gateway changes a virtual host under its own identity, so the server below it does not know the user. The gateway therefore writes the
// audit records and the events itself.

// recordChange writes a change of the virtual host to the audit log. temporary says that it concerns a queue or an exchange that ends by itself.
func (c *connection) recordChange(method wire.ID, object string, temporary bool, err error) {
	r := audit.Record{Action: method.String(), Object: c.vhost.Messages + "/" + object, Outcome: audit.Done, Class: audit.OfProgram}
	if temporary {
		r.Class = audit.Routine
	}
	if errors.Is(err, client.ErrOutcomeUnknown) {
		r.Outcome, r.Reason = audit.Unknown, "OUTCOME_UNKNOWN"
	} else if err != nil {
		r.Outcome, r.Reason = audit.Failed, amqpError(err, method).Code.String()
	}
	c.gateway.server.RecordChange(c.user(), r)
}

// recordDeletion records queue.delete or queue.purge. The loss of a durable queue's messages is never routine.
func (c *connection) recordDeletion(method wire.ID, q *topology.Queue, messages uint64, err error) {
	routine := q.Temporary() && (!q.Durable || messages == 0)
	c.recordChange(method, q.Name, routine, err)
	if routine || err != nil {
		return
	}
	queue, count := fmt.Sprintf("queue %.100q of virtual host %s", q.Name, c.vhost.Name), usertext.Count(messages, "message")
	by := fmt.Sprintf("(user %.100s at %s)", c.userName(), c.socket.RemoteAddr())
	if method == wire.QueueDelete {
		c.gateway.server.AddEvent(eventlog.DurableChanged, c.vhost.Messages, queue+" is deleted with "+count+" "+by)
	} else if messages > 0 {
		c.gateway.server.AddEvent(eventlog.Purged, c.vhost.Messages, "purged "+count+" from "+queue+" "+by)
	}
}

// anyTemporary reports whether one of some queues and exchanges is temporary. The targets have names, also for queues.
func anyTemporary(t *topology.Topology, objects []routing.Target) bool {
	for _, o := range objects {
		if x := t.Exchange(o.Name); o.Exchange && x != nil && x.AutoDelete {
			return true
		}
		if q := t.Queue(o.Name); !o.Exchange && q != nil && q.Temporary() {
			return true
		}
	}
	return false
}

// tidy is [vhost.Host.CleanUp] for an operation that may delete some queues, whose ids it gets from among. It records these deletions in the user's name.
func (c *connection) tidy(among func(*topology.Topology) []string, do vhost.Operation) {
	var deleted sync.Map // names by id; the host may repeat the operation in the background
	c.vhost.host.CleanUp(func(e *topology.Editor) error {
		var alive []*topology.Queue
		for _, id := range among(e.Topology) {
			if e.Alive(id) {
				alive = append(alive, e.QueueByID(id))
			}
		}
		others := e.Abandons // the editor also serves other connections
		e.Abandons = others || c.closedByServer()
		err := do(e)
		e.Abandons = others
		for _, q := range alive {
			if !e.Alive(q.ID) {
				deleted.Store(q.ID, q.Name)
			}
		}
		return err
	})
	for id, name := range deleted.Range {
		gone := false
		c.vhost.host.View(func(t *topology.Topology) { gone = !t.Alive(id.(string)) })
		if gone {
			c.recordChange(wire.QueueDelete, name.(string), true, nil)
		}
	}
}
