package vhost

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/message"
)

// The fields of a stored message.
const (
	fieldExchange   = "exchange"
	fieldKey        = "routing_key"
	fieldProperties = "properties" // encoded
	fieldPriority   = "priority"
	fieldUrgent     = "urgent"  // its level in a quorum queue: 1 for a priority above normalPriority
	fieldCC         = "cc"      // further routing keys. A dead letter may have lost them, and keeps the header CC
	fieldBCC        = "bcc"     // the same for those that consumers do not see
	fieldDead       = "dead"    // a gateway has written the header x-death
	fieldInstant    = "instant" // it is only for a consumer that waits, so it expires if that gives it back
)

const (
	// queuesOfCopy keeps the names of one stored message well within those of a batch.
	queuesOfCopy = 2000
	// normalPriority is the highest priority that a quorum queue does not prefer, as in RabbitMQ.
	normalPriority = 4
	// shortTTL is the shortest message_ttl of a durable.
	shortTTL = 100 * time.Millisecond
	// grace is the time to live in place of a shorter one, in a queue that has consumers. RabbitMQ hands such a message to a
	// waiting consumer whatever its time, and here the way through the log takes some.
	grace = 500 * time.Millisecond
	// maxKeys bounds the headers CC and BCC together. The cost of a route grows with them.
	maxKeys = 16 << 10
	// MaxTogether is the most that the copies of one transaction may take.
	MaxTogether = message.HardMaxMessageSize
	// maxTTL is ten years, as in RabbitMQ.
	maxTTL = topology.MaxTime
)

// Message is a message as AMQP has it.
type Message struct {
	Exchange, Key string
	Encoded       string // the properties
	Body          []byte
	Instant       bool // see fieldInstant

	wire.Properties               // only after Parse
	ttl             time.Duration // from the property; negative for none
	cc, bcc         wire.Value
	dead            bool
}

// Parse reads the properties, and checks those that have an effect. It takes the header BCC out of them.
func (m *Message) Parse() error {
	if err := wire.ParseProperties(m.Encoded, &m.Properties); err != nil {
		return err
	}
	if m.ttl = -1; m.Has(wire.HasExpiration) {
		n, err := strconv.ParseInt(m.Expiration, 10, 64)
		if err != nil || n < 0 || n > maxTTL.Milliseconds() {
			return wire.Errorf(wire.PreconditionFailed, "invalid expiration '%s': it must be a number of milliseconds, from 0 to %d",
				m.Expiration, maxTTL.Milliseconds())
		}
		m.ttl = time.Duration(n) * time.Millisecond
	}
	hidden := false
	for name, v := range m.Headers.All() {
		if (name == "CC" || name == "BCC") && v.Kind != wire.KindArray {
			return wire.Errorf(wire.PreconditionFailed, "invalid message: the header %s is of the type %v, and must be an array", name, v.Kind)
		}
		if name == "CC" {
			m.cc = v
		} else if name == "BCC" {
			m.bcc, hidden = v, true
		}
	}
	long := func(key string) bool { return len(key) > wire.MaxShort }
	if len(m.cc.Raw)+len(m.bcc.Raw) > maxKeys || slices.ContainsFunc(m.cc.Texts(), long) || slices.ContainsFunc(m.bcc.Texts(), long) {
		return wire.Errorf(wire.PreconditionFailed, "invalid message: a key in CC or BCC may have %d bytes, and all together %d", wire.MaxShort, maxKeys)
	}
	if hidden { // once, however often the table has the name
		m.SetHeaders(m.Headers.Without("BCC"))
		m.Encoded = m.Encode()
	}
	return nil
}

// keys returns all routing keys, each once.
func (m *Message) keys() []string {
	keys := slices.Concat([]string{m.Key}, m.cc.Texts(), m.bcc.Texts())
	slices.Sort(keys)
	return slices.Compact(keys)
}

var errCostlyRoute = wire.Errorf(wire.PreconditionFailed, "the route of the message takes more than %d steps; "+
	"use fewer keys in CC and BCC, shorter keys, or fewer bindings with #", routing.MaxSteps)

// Route returns where the message goes. It needs Parse.
func (m *Message) Route(t *topology.Topology) (routing.Route, error) {
	var budget routing.Budget
	r := m.routeFrom(m.Exchange, &budget, t)
	switch n := int64(len(r.Delayers)); {
	case budget.Exceeded():
		return routing.Route{}, errCostlyRoute
	case r.BadDelay:
		return routing.Route{}, wire.Errorf(wire.PreconditionFailed, "invalid header x-delay '%.40s': it must be a number of milliseconds, at most %d",
			m.Headers.Get(routing.DelayHeader).String(), routing.MaxDelay.Milliseconds())
	case n > 1 && n*int64(len(m.Body)+len(m.Encoded)) > MaxTogether:
		return routing.Route{}, wire.Errorf(wire.PreconditionFailed, "the copies of the message for %d delayed exchanges take more than %d MiB; "+
			"delay it in one exchange before these", n, MaxTogether>>20)
	}
	return r, nil
}

// routeFrom is Route from an exchange on, for messages that share a budget. The route is empty if that is exceeded.
func (m *Message) routeFrom(exchange string, budget *routing.Budget, t *topology.Topology) routing.Route {
	r := t.Router().Follow(budget, exchange, m.keys(), &routing.Message{Key: m.Key, Headers: m.Headers, Properties: &m.Properties})
	r.Queues = slices.DeleteFunc(r.Queues, func(id string) bool { return !t.Alive(id) }) // only if an administrator has edited the map
	return r
}

// Copy is a message as a store takes it.
type Copy struct {
	*message.Message
	Queues []string // ids
	// Refusable says that its queues refuse messages beyond a limit. Do not wait for room. After a refusal, store it [Copy.Without] that queue.
	Refusable bool
	// ByteLimited says that its queues have a limit of bytes. A store counts the body only of a message that has its own batch.
	ByteLimited bool
}

// Size returns at least what the copy takes in a batch of its own.
func (c Copy) Size() int {
	size := 256 + len(c.Body) + len(c.Key)
	for _, f := range c.Fields {
		b, _ := f.Value.AsBytes()
		s, _ := f.Value.AsString()
		size += 16 + len(f.Name) + len(b) + len(s)
	}
	return size
}

// RefusingQueue returns the id of the queue whose limit has caused an error, or "". Only the first answer to a transaction names the queue.
func RefusingQueue(err error) string {
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok || refusal.Cause != cause.DurableLimit {
		return ""
	}
	return queuename.IDOf(refusal.Durable)
}

// Without returns the copy for all its other queues. It shares the bytes of c.
func (c Copy) Without(queue string) Copy {
	field := queuename.FieldPrefix + queue
	c.Message = new(*c.Message)
	c.Fields = slices.DeleteFunc(slices.Clone(c.Fields), func(f message.Field) bool { return f.Name == field })
	c.Queues = slices.DeleteFunc(slices.Clone(c.Queues), func(id string) bool { return id == queue })
	return c
}

// AddTo adds the copy to a transaction.
func (c Copy) AddTo(tx *client.Tx, endpoint string) {
	if c.ByteLimited {
		tx.PublishAlone(endpoint, c.Message)
	} else {
		tx.Publish(endpoint, c.Message)
	}
}

// lifetime is what the copy for a queue must say about its time.
type lifetime struct {
	ttl     time.Duration // 0 for none
	instant bool
}

// lifetime returns the lifetime of a message in a queue. A queue without room keeps a message as long as a time to live of 0 does.
func (m *Message) lifetime(q *topology.Queue, consumers bool) lifetime {
	ttl := m.ttl
	if q.TTL >= 0 && q.TTL < shortTTL && (ttl < 0 || q.TTL < ttl) {
		ttl = q.TTL
	}
	if q.HasZeroLimit() {
		ttl = 0
	}
	switch {
	case ttl < 0:
		return lifetime{}
	case ttl < shortTTL && consumers:
		return lifetime{grace, ttl == 0}
	}
	return lifetime{ttl: max(ttl, 1)}
}

// Copies returns what the store needs to give the message to queues. Usually one copy serves all. refused says that a queue takes no message at all.
func (m *Message) Copies(t *topology.Topology, queues []string) (copies []Copy, refused bool) {
	type kind struct {
		lifetime
		byteLimited, refusable bool
	}
	open, fields := map[kind]int{}, m.fields() // open has the copies that take further queues
	if m.Priority > normalPriority && slices.ContainsFunc(queues, func(id string) bool { return t.QueueByID(id).Quorum }) {
		fields = append(fields, message.Field{Name: fieldUrgent, Value: message.Int(1)})
	}
	for _, id := range queues {
		q := t.QueueByID(id)
		k := kind{m.lifetime(q, t.Consumers(id) > 0), q.MaxBytes > 0, q.Refuses && (q.MaxLength > 0 || q.MaxBytes > 0)}
		if q.Refuses && q.HasZeroLimit() {
			refused = true
			continue
		}
		at, ok := open[k]
		if !ok || len(copies[at].Queues) == m.queuesOfCopy(k.byteLimited) {
			at = len(copies)
			open[k] = at
			copies = append(copies, Copy{Message: m.stored(fields, k.lifetime), Refusable: k.refusable, ByteLimited: k.byteLimited})
		}
		c := &copies[at]
		c.Queues, c.Fields = append(c.Queues, id), append(c.Fields, message.Field{Name: queuename.FieldPrefix + id, Value: message.Bool(true)})
	}
	return copies, refused
}

// queuesOfCopy returns how many queues may share a copy. Below level 5, a limit of bytes charges each queue for the names of all.
func (m *Message) queuesOfCopy(byteLimited bool) int {
	if byteLimited {
		return min(8+len(m.Body)/256, queuesOfCopy)
	}
	return queuesOfCopy
}

// stored returns a copy without queues. All copies share the bytes of fields.
func (m *Message) stored(fields []message.Field, life lifetime) *message.Message {
	s := &message.Message{Body: m.Body, TTL: life.ttl, Fields: append(make([]message.Field, 0, len(fields)+1), fields...)}
	if life.instant {
		s.SetBool(fieldInstant, true)
	}
	return s
}

// fields returns the fields that all copies have.
func (m *Message) fields() []message.Field {
	s := message.Message{Fields: append(make([]message.Field, 0, 4),
		message.Field{Name: fieldExchange, Value: textOrBytes(m.Exchange)}, message.Field{Name: fieldKey, Value: textOrBytes(m.Key)},
		message.Field{Name: fieldProperties, Value: message.Bytes([]byte(m.Encoded))})}
	if m.Priority > 0 {
		s.SetInt(fieldPriority, int64(m.Priority))
	}
	if m.cc.Kind != 0 {
		s.SetBytes(fieldCC, []byte(m.cc.Raw))
	}
	if m.bcc.Kind != 0 {
		s.SetBytes(fieldBCC, []byte(m.bcc.Raw))
	}
	if m.dead {
		s.SetBool(fieldDead, true)
	}
	return s.Fields
}

func textOrBytes(s string) message.Value {
	if utf8.ValidString(s) {
		return message.String(s)
	}
	return message.Bytes([]byte(s))
}

func textOf(v message.Value) string {
	if b, ok := v.AsBytes(); ok {
		return string(b)
	}
	s, _ := v.AsString()
	return s
}

// Load returns a stored message as AMQP has it. It shares the bytes of s, and has not been parsed.
// A program with another protocol may have published it, even to the store of a virtual host.
func Load(s *message.Message, endpoint string, native bool) Message {
	m := Message{Body: s.Body}
	for _, f := range s.Fields {
		switch f.Name {
		case fieldExchange:
			m.Exchange = textOf(f.Value)
		case fieldKey:
			m.Key = textOf(f.Value)
		case fieldProperties:
			m.Encoded = textOf(f.Value)
		case fieldCC:
			m.cc = wire.Value{Kind: wire.KindArray, Raw: textOf(f.Value)}
		case fieldBCC:
			m.bcc = wire.Value{Kind: wire.KindArray, Raw: textOf(f.Value)}
		case fieldDead:
			m.dead = true
		case fieldInstant:
			m.Instant = true
		}
	}
	if native || wire.ParseProperties(m.Encoded, new(wire.Properties)) != nil {
		return fromNative(s, endpoint)
	}
	return m
}

// SetDeliveryCount gives a message that Load has returned the header x-delivery-count.
func (m *Message) SetDeliveryCount(n int) {
	_ = wire.ParseProperties(m.Encoded, &m.Properties) // Load has checked them
	m.SetHeaders(m.Headers.With(wire.Field{Name: "x-delivery-count", Value: wire.Int(int64(n))}))
	m.Encoded = m.Encode()
}

// Native returns the endpoint that the name of an exchange stands for, if it does.
func Native(exchange string) (endpoint string, ok bool) {
	return strings.CutPrefix(exchange, topology.NativePrefix)
}
