package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Undecided is the error for a queue whose deletion with if-empty is under way. The queue may have lost its durable, so no method may
// report that it exists. Let the store decide, and try again.
type Undecided struct{ *Queue }

func (u Undecided) Error() string { return "queue '" + u.Name + "' is being deleted" }

// Decided returns [Undecided] for such a queue, and otherwise nil.
func (q *Queue) Decided() error {
	if q.Unless > 0 {
		return Undecided{q}
	}
	return nil
}

// FindQueue returns a queue that a connection may use.
func (t *Topology) FindQueue(name string, by Owner) (*Queue, error) {
	q := t.named[name]
	if q == nil {
		return nil, t.Missing("queue", name)
	}
	if q.Owner != (Owner{}) && q.Owner != by {
		return nil, cmp.Or(q.Decided(), t.locked(q, by))
	}
	return q, q.Decided()
}

func (t *Topology) locked(q *Queue, by Owner) error {
	refusal := wire.Errorf(wire.ResourceLocked, "cannot obtain exclusive access to locked %s. It could be originally declared on another connection "+
		"or the exclusive property value does not match that of the original declaration.", t.describe("queue", q.Name))
	if q.Owner == (Owner{}) {
		return refusal
	}
	return ExclusiveConflict{Refusal: refusal, Key: QueuePrefix + q.ID, Owner: q.Owner, By: by}
}

// Declaration asks for a queue.
type Declaration struct {
	Name                           string
	Durable, Exclusive, AutoDelete bool
	Args, Policy                   wire.Table
	Generated                      bool  // the gateway has chosen the name, so it may be a reserved one
	By                             Owner // the connection that asks
	MustExist                      bool  // its user may declare the queue, but not create it
}

// ErrMustExist refuses to create a queue or an exchange that the user may only declare again.
var ErrMustExist error = wire.Errorf(wire.AccessRefused, "the user may not create it")

// CheckDeclaration returns the queue of a declaration. If it does not exist yet, CheckDeclaration returns a new one without an id.
func (t *Topology) CheckDeclaration(d *Declaration) (*Queue, error) {
	what := t.describe("queue", d.Name)
	if Reserved(d.Name) && !d.Generated {
		return nil, reservedName("queue", d.Name)
	}
	q := &Queue{Name: d.Name, Durable: d.Durable && !d.Exclusive, AutoDelete: d.AutoDelete, Args: d.Args, Policy: d.Policy}
	if d.Exclusive {
		q.Owner = d.By
	}
	if old := t.named[d.Name]; old != nil {
		if err := old.Decided(); err != nil {
			return nil, err
		}
		if old.Owner != q.Owner {
			return nil, t.locked(old, d.By)
		}
		return old, inequivalent(what, differences(q, old))
	}
	if d.MustExist {
		return nil, ErrMustExist
	}
	if err := validate(d, what); err != nil {
		return nil, err
	}
	if len(t.named) >= MaxQueues {
		return nil, wire.Errorf(wire.PreconditionFailed, "cannot declare %s: it has %d queues, which is the limit; delete some, or use more virtual hosts",
			what, MaxQueues)
	}
	q.Settings = settingsOf(d.Policy + d.Args)
	return t.policies.Wanted(q), t.roomToGrow(d.Args, q)
}

// PutQueue adds a queue that CheckDeclaration has returned, and whose durable exists. If the queue is gone, only its durable is to be deleted.
func (e *Editor) PutQueue(q Queue) { e.put(QueuePrefix+q.ID, encode(q.fields())) }

// RecordsUse reports whether [Editor.Use] changes the entry of the queue.
func (q *Queue) RecordsUse() bool { return q.Expires > 0 || q.Abandoned }

// Use makes the time of x-expires begin again. The queue is then no longer abandoned.
func (e *Editor) Use(id string) {
	if e.Alive(id) && e.queues[id].RecordsUse() {
		q := *e.queues[id]
		q.Uses++
		q.Abandoned = false
		e.PutQueue(q)
	}
}

// CountDropped adds to the dropped letters of a queue. A missing queue is no error.
func (e *Editor) CountDropped(id string, letters int64) {
	if e.Alive(id) {
		q := *e.queues[id]
		q.DroppedLetters += letters
		e.PutQueue(q)
	}
}

// InUse returns the error for a deletion with if-unused, or nil if the queue has no consumers.
func (t *Topology) InUse(q *Queue) error {
	if t.Consumers(q.ID) > 0 {
		return wire.Errorf(wire.PreconditionFailed, "%s in use", t.describe("queue", q.Name))
	}
	return nil
}

// NotEmpty returns the error for a deletion with if-empty.
func (t *Topology) NotEmpty(q *Queue) error {
	return wire.Errorf(wire.PreconditionFailed, "%s not empty", t.describe("queue", q.Name))
}

// DeleteUnless sets Unless of a queue that exists. With 0, the queue stays.
func (e *Editor) DeleteUnless(id string, messages int64) {
	q := *e.queues[id]
	q.Unless = messages
	e.PutQueue(q)
}

// DeleteQueue marks the queue with an id as gone, and removes its bindings and consumers. A missing one is no error.
// The mark comes first, so no queue survives with a part of its bindings.
func (e *Editor) DeleteQueue(id string) error {
	if e.Alive(id) {
		q := *e.queues[id]
		q.Gone, q.Unless = true, 0
		e.PutQueue(q)
	}
	if err := e.unbindAll(e.to.sorted(routing.Target{Name: id})); err != nil {
		return err
	}
	for _, c := range e.consuming.sorted(id) {
		if e.Full() {
			return ErrAgain
		}
		e.put(ConsumerPrefix+c, "")
	}
	return nil
}

// Forget removes the entries of queues that are gone. It finishes a deletion whose gateway has crashed.
func (e *Editor) Forget(ids []string) error {
	for _, id := range ids {
		if q := e.queues[id]; q != nil && q.Gone {
			if e.Full() {
				return ErrAgain
			}
			if err := e.DeleteQueue(id); err != nil {
				return err
			}
			e.put(QueuePrefix+id, "")
		}
	}
	return nil
}

// DeleteExclusiveQueues deletes the exclusive queues of a connection.
func (e *Editor) DeleteExclusiveQueues(owner Owner) error {
	for _, id := range e.owned.sorted(owner) {
		if e.Full() {
			return ErrAgain
		}
		if err := e.DeleteQueue(id); err != nil {
			return err
		}
	}
	return nil
}

// AddConsumer adds a consumer to a queue, and returns that. The caller gives the consumer its id, so a repeat changes nothing.
// As in RabbitMQ, a quorum queue has no exclusive consumers, and ignores that flag.
func (e *Editor) AddConsumer(queue string, c Consumer) (*Queue, error) {
	q, err := e.FindQueue(queue, c.Owner)
	if err != nil || e.consumers[c.ID] != nil {
		return q, err
	}
	taken := wire.Errorf(wire.AccessRefused, "%s in exclusive use", e.describe("queue", queue))
	if c.Exclusive = c.Exclusive && !q.Quorum; c.Exclusive && q.SingleActive {
		return nil, taken
	}
	for id := range e.consuming[q.ID] {
		other := e.consumers[id]
		if c.Exclusive || other.Exclusive {
			other = e.consumers[slices.Min(slices.Collect(maps.Keys(e.consuming[q.ID])))] // so all callers ask about the same one
			return nil, ExclusiveConflict{Refusal: taken, Key: ConsumerPrefix + other.ID, Owner: other.Owner, By: c.Owner}
		}
		if !q.SingleActive {
			break // an exclusive consumer is the only one
		}
		c.Turn = max(c.Turn, other.Turn+1)
	}
	if err := e.room(""); err != nil {
		return nil, err
	}
	c.Queue = q.ID
	e.put(ConsumerPrefix+c.ID, encode(c.fields()))
	return q, nil
}

// Withdraw removes a consumer that has never begun. Its queue stays, also with auto-delete.
func (e *Editor) Withdraw(id string) {
	if e.consumers[id] != nil {
		e.put(ConsumerPrefix+id, "")
	}
}

// RemoveConsumers removes consumers by their ids. A queue with auto-delete goes with its last one, unless that was lost with its gateway.
// Missing consumers are no error.
func (e *Editor) RemoveConsumers(ids ...string) error {
	for _, id := range ids {
		c := e.consumers[id]
		switch {
		case c == nil:
		case e.Full():
			return ErrAgain
		case e.Consumers(c.Queue) == 1 && e.queues[c.Queue] != nil && e.queues[c.Queue].AutoDelete:
			if e.outlives(c) {
				e.abandon(c)
			} else if err := e.DeleteQueue(c.Queue); err != nil {
				return err
			}
		default:
			e.put(ConsumerPrefix+id, "")
			if e.Consumers(c.Queue) == 0 {
				e.Use(c.Queue)
			}
		}
	}
	return nil
}
