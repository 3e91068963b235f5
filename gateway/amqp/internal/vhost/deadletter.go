package vhost

import (
	"cmp"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// The reasons in x-death.
const (
	reasonRejected = "rejected"
	reasonExpired  = "expired"
	reasonMaxLen   = "maxlen"
	reasonLimit    = "delivery_limit"
)

// The further fields of a letter in a buffer.
const (
	fieldShared = "shared" // its route had several queues. A new route could give it to one of them again
	fieldLost   = "lost"   // a promotion has lost its queue, so it does not know its exchange
)

// deadLetter is a dead letter on its way. It has its x-death already. A delayed message that is due takes the same way, without an x-death.
type deadLetter struct {
	Message
	origin       deadletter.Buffer // its buffer. A new letter has only the source and Kept
	shared, lost bool              // see the fields
	nowhere      bool              // its queue has no dead letter exchange any more
	delayedBy    string            // the exchange that routes a delayed message

	delivery client.Delivery // of a new letter
	stored   client.Stored   // of one from a buffer,
	buffer   *openBuffer     // which is nil for a new letter
	pass     int             // of that buffer when the letter was read
	last     bool            // that buffer had no later one
	done     bool            // it has left its durable, or was given back
}

// newLetter reads a message that the leader has taken out of its queue.
func (h *Host) newLetter(t *topology.Topology, d client.Delivery) (*deadLetter, error) {
	l := &deadLetter{delivery: d}
	stored, err := d.Message()
	if err := cmp.Or(err, stored.Unpack()); err != nil {
		return l, err
	}
	why, _ := stored.Header(message.HeaderReason)
	durable, _ := stored.Header(message.HeaderDurable)
	id := queuename.IDOf(durable)
	stored.DropReserved()
	l.Message = Load(&stored, h.Messages, false)
	q := t.QueueByID(id)
	if q == nil {
		l.lost = id != ""
		name, _ := queuename.Split(durable)
		q = cmp.Or(t.QueueFor(durable), &topology.Queue{Name: name, Settings: topology.Settings{MaxLength: -1, MaxBytes: -1}})
	}
	l.origin = deadletter.Buffer{FromID: id, From: q.Name, Kept: l.lost || q.AtLeastOnce && q.DeadLetters}
	l.nowhere = !l.lost && !q.DeadLetters
	l.recordDeath(q, reasonOf(why, q), d.Stamp())
	return l, nil
}

// letterOf reads a letter of a buffer.
func (h *Host) letterOf(x *openBuffer, s client.Stored) (*deadLetter, error) {
	stored, err := s.Message()
	if err != nil {
		return nil, err
	}
	l := &deadLetter{Message: Load(&stored, h.Messages, false), origin: x.Buffer, stored: s, buffer: x, pass: x.pass}
	for _, f := range stored.Fields {
		l.shared = l.shared || f.Name == fieldShared
		l.lost = l.lost || f.Name == fieldLost
	}
	if x.HasDelayed() {
		l.readDelayed(&stored)
		return l, nil
	}
	l.ttl = -1
	_ = wire.ParseProperties(l.Encoded, &l.Properties) // Load has checked them
	return l, nil
}

// route returns where the letter should go now. It follows a new dead letter exchange of the letter's queue.
func (l *deadLetter) route(budget *routing.Budget, t *topology.Topology) routing.Route {
	if l.shared || l.nowhere {
		return routing.Route{}
	}
	if l.origin.HasDelayed() {
		return l.routeFrom(l.delayedBy, budget, t)
	}
	from := t.QueueByID(l.origin.FromID)
	if l.buffer != nil || from == nil { // an operator may have declared the queue again, to correct its exchange
		if next := successor(t, l.origin.FromID, l.origin.From); next != nil && next.DeadLetters {
			from = next
		}
	}
	if from != nil && from.DeadLetters {
		l.setDeadLetterTarget(from)
	} else if l.lost {
		return routing.Route{}
	}
	deaths := slices.Collect(l.Headers.Get("x-death").Items())
	r := l.routeFrom(l.Exchange, budget, t)
	r.Queues = slices.DeleteFunc(r.Queues, func(id string) bool { return cycles(deaths, t.QueueByID(id).Name) })
	return r
}

// copiesFor returns what the store needs to put the letter into buffers. Its route has so many queues and delayed exchanges.
func (l *deadLetter) copiesFor(buffers []*openBuffer, queues int) (copies []Copy) {
	for some := range slices.Chunk(buffers, queuesOfCopy) {
		s := l.Message.stored(l.fields(), lifetime{})
		if queues > 1 {
			s.SetBool(fieldShared, true)
		}
		if l.origin.HasDelayed() {
			s.Set(deadletter.FieldDelayedBy, textOrBytes(l.delayedBy))
		}
		if l.lost && queues == 0 {
			s.SetBool(fieldLost, true)
		}
		for _, x := range some {
			s.Fields = append(s.Fields, message.Field{Name: x.Field(), Value: message.Bool(true)})
		}
		copies = append(copies, Copy{Message: s})
	}
	return copies
}

// queueOf returns the id of the queue in which a letter has died.
func queueOf(letter *message.Message) string {
	durable, _ := letter.Header(message.HeaderDurable)
	return queuename.IDOf(durable)
}

// dropWithLetters takes those ids out of queues that have a letter in the store of letters, up to the last one.
func (h *Host) dropWithLetters(queues map[string]bool, last message.ID) error {
	for letter, err := range h.c.Browse(h.ctx, h.Letters, client.OfDurable(realm.LettersDurable)) {
		if err != nil || letter.ID() > last || len(queues) == 0 {
			return err
		}
		m, err := letter.Message()
		if err != nil {
			return err
		}
		delete(queues, queueOf(&m))
	}
	return nil
}

func reasonOf(why string, q *topology.Queue) string {
	switch {
	case why == message.ReasonDiscarded, why == message.ReasonExpired && q.HasZeroLimit() && q.TTL != 0:
		return reasonMaxLen
	case why == message.ReasonExpired:
		return reasonExpired
	case why == message.ReasonDeliveries:
		return reasonLimit
	}
	return reasonRejected
}

// recordDeath turns a message that Load has returned into the dead letter of a queue.
// As in RabbitMQ 4, only those count that a gateway has written since the last publish by a client.
func (m *Message) recordDeath(q *topology.Queue, reason string, at time.Time) {
	_ = wire.ParseProperties(m.Encoded, &m.Properties) // Load has checked them
	death := wire.NewTable(
		wire.Field{Name: "count", Value: wire.Int(1)}, wire.Field{Name: "reason", Value: wire.String(reason)},
		wire.Field{Name: "queue", Value: wire.String(q.Name)}, wire.Field{Name: "time", Value: wire.Time(at)},
		wire.Field{Name: "exchange", Value: wire.String(m.Exchange)},
		wire.Field{Name: "routing-keys", Value: wire.Strings(append([]string{m.Key}, m.cc.Texts()...)...)})
	if m.Has(wire.HasExpiration) {
		death = wire.NewTable(wire.Field{Name: "original-expiration", Value: wire.String(m.Expiration)}) + death
	}
	deaths, marks := []wire.Value{wire.Nested(death)}, []string{"x-first-death-", "x-last-death-"}
	if m.dead {
		marks = marks[1:]
		for earlier := range m.Headers.Get("x-death").Items() {
			if e := earlier.Table(); e.Get("queue") == death.Get("queue") && e.Get("reason") == death.Get("reason") {
				n, _ := e.Get("count").Int()
				deaths[0] = wire.Nested(e.With(wire.Field{Name: "count", Value: wire.Int(n + 1)}))
			} else {
				deaths = append(deaths, earlier)
			}
		}
	}
	fields := []wire.Field{{Name: "x-death", Value: wire.Array(deaths...)}}
	for _, mark := range marks {
		for _, name := range []string{"exchange", "queue", "reason"} {
			fields = append(fields, wire.Field{Name: mark + name, Value: death.Get(name)})
		}
	}
	m.SetHeaders(m.Headers.With(fields...))
	m.Present &^= wire.HasExpiration
	m.Encoded, m.ttl, m.dead = m.Encode(), -1, true
}

// setDeadLetterTarget gives a dead letter the exchange and the routing key that its queue names.
func (m *Message) setDeadLetterTarget(q *topology.Queue) {
	m.Exchange = q.DeadExchange
	if q.DeadKey != nil {
		m.Key, m.cc, m.bcc = *q.DeadKey, wire.Value{}, wire.Value{}
	}
}

// cycles reports whether a letter has died in a queue, and no client has rejected it since. It would then circle for ever.
func cycles(deaths []wire.Value, queue string) bool {
	for _, d := range deaths {
		if d.Table().Get("reason") == wire.String(reasonRejected) {
			return false
		}
		if d.Table().Get("queue") == wire.String(queue) {
			return true
		}
	}
	return false
}
