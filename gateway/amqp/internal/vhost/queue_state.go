package vhost

import (
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// A method that names a queue needs a current cache to find it, and then a call about its durable. These are two calls in a row.
//
// So the gateway finds the queue in its cache as it is, and makes only the second call. The leader adds the state of the queue to its answer:
// its count, and the revision of the head. The invariant: the gateway uses that answer only if its cache has reached this head,
// and still leads to the same queue. Otherwise it begins again with a read of the head. So an outdated cache only costs time.
//
// For example, another server has just deleted the queue "work", and declared it again. This gateway counts the old durable, and learns
// of a newer head. With that head, "work" has another id. The gateway drops the count, and asks for the new one.

// noHead is the value of no head, not even a missing one.
const noHead = "none"

// AwaitHeadOf waits until the cache has the head that came with the state of a queue. Without a state, or in another history, it reads the head.
func (h *Host) AwaitHeadOf(state forgateway.QueueState) error {
	if state.Given() && h.Unreadable() == nil && h.reaches(state.Lineage, message.ID(state.Head)-1, noHead) {
		return nil
	}
	return h.Await(h.Ticket())
}

// queueStats asks a majority for the count of a queue. The result has that count even if the leader gives no state.
func (h *Host) queueState(q *topology.Queue) (forgateway.QueueState, error) {
	var state forgateway.QueueState
	d, err := h.c.Admin().InspectQueue(h.ctx, h.Messages, q.DurableName(), &state)
	if d != nil {
		state.Ready = Ready(d)
	}
	return state, h.unlessDeleted(err)
}

// InspectQueue answers a declaration that succeeds and changes nothing, with one call. It returns the queue that find has
// chosen in a current cache, and its count. For any other declaration it returns no queue. find is called as for View.
func (h *Host) InspectQueue(find func(*topology.Topology) (*topology.Queue, error)) (_ *topology.Queue, ready uint64, _ error) {
	unchanged := func() (found *topology.Queue) {
		h.View(func(t *topology.Topology) {
			if q, err := find(t); err == nil && q.ID != "" && !q.RecordsUse() {
				found = q
			}
		})
		return found
	}
	guess := unchanged()
	if guess == nil {
		return nil, 0, nil
	}
	state, err := h.queueState(guess)
	if err == nil {
		err = h.AwaitHeadOf(state)
	}
	if q := unchanged(); err == nil && q != nil && q.ID == guess.ID {
		return q, state.Ready, nil
	}
	return nil, 0, err
}

// Redeclare is InspectQueue for a declaration that is not passive. It sets the gateway of d.By itself.
func (h *Host) Redeclare(d topology.Declaration, defaults realm.QuorumDefaults) (_ *topology.Queue, ready uint64, _ error) {
	return h.InspectQueue(func(t *topology.Topology) (*topology.Queue, error) {
		d.By.Gateway = h.Self()
		return h.judge(t, d, defaults)
	})
}

// judge is [topology.Topology.CheckDeclaration] with the defaults of the virtual host. The caller holds the lock of the view.
func (h *Host) judge(t *topology.Topology, d topology.Declaration, defaults realm.QuorumDefaults) (*topology.Queue, error) {
	recent := t.Recent() || h.view.head == ""
	return t.CheckDeclaration(t.WithDefaultType(d).WithDefaults(defaults == realm.QuorumRabbitMQ || defaults == 0 && recent))
}
