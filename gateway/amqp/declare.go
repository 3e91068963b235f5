package amqp

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// replyTo is the name of direct reply-to. Each of its consumers has a hidden queue, whose name begins with it and a dot.
const replyTo = "amq.rabbitmq.reply-to"

// stripped removes line ends from a name, as RabbitMQ does in the methods that change the topology.
var stripped = strings.NewReplacer("\r", "", "\n", "").Replace

func randomName(prefix string) string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}

func validName(name string) error {
	if !utf8.ValidString(name) {
		return wire.Errorf(wire.FrameError, "Malformed UTF-8 in shortstr")
	}
	return nil
}

func count(n uint64) uint32 { return uint32(min(n, 1<<31-1)) }

// queueName returns the name of a method's queue. An empty one stands for the queue that the channel has declared last.
func (l *lane) queueName(name string) (string, error) {
	if name = cmp.Or(name, l.lastQueue); name == "" {
		return "", wire.Errorf(wire.NotFound, "no previously declared queue")
	}
	return strings.Clone(name), nil // so a consumer does not keep the whole frame
}

// change carries out an operation for a user who may change the topology. It concerns one exchange, or the two ends of a binding.
func (l *lane) change(m *wire.Method, ends []routing.Target, do vhost.Operation) error {
	object := ends[0].Name
	if len(ends) > 1 {
		object += " -> " + ends[1].Name
	}
	if err := l.c.permit(realm.MayCreateDurables, m.ID, object); err != nil {
		return err
	}
	changed, temporary := false, false
	err := l.host.Change(func(e *topology.Editor) error {
		if err := context.Cause(l.c.wanted); err != nil {
			changed = false
			return err
		}
		before := e.Edits()
		temporary = m.AutoDelete || anyTemporary(e.Topology, ends)
		err := do(e)
		changed = e.Edits() > before
		return err
	})
	if changed {
		l.c.recordChange(m.ID, object, temporary, err)
	}
	return err
}

func (l *lane) declareExchange(m *wire.Method) (*wire.Method, error) {
	ok, name := &wire.Method{ID: wire.ExchangeDeclareOK}, stripped(m.Exchange)
	if endpoint, native := vhost.Native(name); native {
		return ok, l.c.findEndpoint(endpoint)
	}
	if m.Passive {
		return ok, l.host.Read(func(t *topology.Topology) error { return t.FindExchange(name) })
	}
	if err := validName(name); err != nil {
		return nil, err
	}
	return ok, l.change(m, []routing.Target{{Name: name, Exchange: true}}, func(e *topology.Editor) error {
		return e.DeclareExchange(topology.Exchange{Name: name, Type: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal, Args: m.Args})
	})
}

// findEndpoint returns why the user cannot publish to an endpoint, or nil. The permission comes first, so that nobody learns other names.
func (c *connection) findEndpoint(endpoint string) error {
	if err := c.permitOn(endpoint, realm.MayPublish, wire.ExchangeDeclare, topology.NativePrefix+endpoint); err != nil {
		return err
	}
	if err := c.outside(endpoint); err != nil {
		return err
	}
	if c.door.host.Store(endpoint) == nil {
		return wire.Errorf(wire.NotFound, "no exchange '%s%s' in vhost '%s': the realm has no such endpoint", topology.NativePrefix, endpoint, c.vhost.Name)
	}
	return nil
}

// outside refuses the endpoints of virtual hosts. Their names would lead around exclusive queues, user_id and the rules of the topology.
func (c *connection) outside(endpoint string) error {
	if !strings.HasPrefix(endpoint, "amqp") {
		return nil
	}
	hosts, _ := c.door.host.VirtualHosts()
	for _, v := range hosts {
		if endpoint == v.Messages || endpoint == v.Topology || endpoint == v.Letters {
			return wire.Errorf(wire.AccessRefused, "the endpoint '%s' belongs to a virtual host; use the names of its queues and exchanges", endpoint)
		}
	}
	return nil
}

func (l *lane) deleteExchange(m *wire.Method) (*wire.Method, error) {
	name := stripped(m.Exchange)
	return &wire.Method{ID: wire.ExchangeDeleteOK}, l.change(m, []routing.Target{{Name: name, Exchange: true}}, func(e *topology.Editor) error {
		return e.DeleteExchange(name, m.IfUnused)
	})
}

// bind carries out the four methods that add or remove a binding.
func (l *lane) bind(m *wire.Method) (_ *wire.Method, err error) {
	b := routing.Binding{Source: stripped(m.Exchange), Key: m.Key, Args: m.Args, Target: routing.Target{Name: stripped(m.Destination), Exchange: true}}
	if m.ID == wire.QueueBind || m.ID == wire.QueueUnbind {
		name, err := l.queueName(stripped(m.Queue))
		if err != nil {
			return nil, err
		}
		if b.Target = (routing.Target{Name: name}); stripped(m.Queue) == "" && b.Key == "" {
			b.Key = name
		}
	}
	ok, do := m.ID+1, (*topology.Editor).Bind
	if m.ID == wire.QueueUnbind || m.ID == wire.ExchangeUnbind {
		do = (*topology.Editor).Unbind
	}
	if m.ID == wire.ExchangeUnbind {
		ok = wire.ExchangeUnbindOK
	}
	ends := []routing.Target{{Name: b.Source, Exchange: true}, b.Target}
	return &wire.Method{ID: ok}, l.change(m, ends, func(e *topology.Editor) error { return do(e, b, l.c.owner()) })
}

func (l *lane) declareQueue(m *wire.Method) (_ *wire.Method, err error) {
	ok := &wire.Method{ID: wire.QueueDeclareOK, Queue: stripped(m.Queue)}
	var q *topology.Queue
	var messages uint64
	switch name := ok.Queue; {
	case name == replyTo:
		ok.Consumers = 1
	case strings.HasPrefix(name, replyTo+"."):
		ok.Consumers, err = 1, l.host.Read(func(t *topology.Topology) error {
			if t.Queue(name) == nil {
				return t.Missing("queue", name)
			}
			return nil
		})
	case strings.HasPrefix(name, topology.NativePrefix):
		err = l.describeNative(ok)
	case m.Passive:
		q, messages, err = l.inspectQueue(name, !m.NoWait)
	default:
		d := topology.Declaration{Name: name, Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Args: m.Args}
		if name == "" {
			d.Name, d.Generated = randomName("amq.gen-"), true
		}
		q, messages, err = l.createQueue(d, !m.NoWait)
	}
	if err != nil {
		return nil, err
	}
	if q != nil {
		ok.Queue, ok.Messages = q.Name, count(messages)
		l.host.View(func(t *topology.Topology) { ok.Consumers = uint32(t.Consumers(q.ID)) })
	}
	l.lastQueue = strings.Clone(ok.Queue)
	return ok, nil
}

// inspectQueue carries out a passive declaration. counts says that the caller needs the number of ready messages.
func (l *lane) inspectQueue(name string, counts bool) (q *topology.Queue, ready uint64, err error) {
	q, ready, err = l.host.Recount(func(t *topology.Topology) (*topology.Queue, error) { return t.FindQueue(name, l.c.owner()) })
	if q != nil || err != nil {
		return q, ready, err
	}
	q, err = l.findQueue(name)
	if err == nil {
		err = l.use(q)
	}
	if err == nil && counts {
		ready, err = l.host.Count(q)
	}
	return q, ready, err
}

// createQueue is inspectQueue for a declaration that is not passive.
func (l *lane) createQueue(d topology.Declaration, counts bool) (q *topology.Queue, ready uint64, err error) {
	c := l.c
	if err = validName(d.Name); err == nil {
		err = c.permit(realm.MayCreateDurables, wire.QueueDeclare, d.Name)
	}
	if err == nil && d.Args.Get("x-dead-letter-exchange").Kind != 0 { // the door publishes the letters under its own identity
		err = c.permit(realm.MayPublish, wire.QueueDeclare, d.Name)
	}
	if err != nil {
		return nil, 0, err
	}
	if d.By = c.owner(); d.Exclusive {
		c.owns.Store(true)
	}
	defaults := c.door.host.QuorumDefaults(c.vhost.Name)
	q, ready, err = l.host.Redeclare(d, defaults)
	if q != nil || err != nil {
		return q, ready, err
	}
	q, created, err := l.host.DeclareQueueWith(d, defaults)
	if created {
		c.recordChange(wire.QueueDeclare, d.Name, q.Temporary(), nil)
	} else if err == nil && counts {
		ready, err = l.host.Count(q)
	}
	return q, ready, err
}

// findQueue returns a queue that exists now, and that the connection may use.
func (l *lane) findQueue(name string) (q *topology.Queue, err error) {
	err = l.host.Read(func(t *topology.Topology) (err error) {
		q, err = t.FindQueue(name, l.c.owner())
		return err
	})
	return q, err
}

// use makes the time of x-expires begin again.
func (l *lane) use(q *topology.Queue) error {
	if q.Expires <= 0 {
		return nil
	}
	return l.host.Change(func(e *topology.Editor) error {
		_, err := e.FindQueue(q.Name, l.c.owner())
		e.Use(q.ID)
		return err
	})
}

// ownQueue returns the name of a queue that a method changes, if the user has the permission for that.
func (l *lane) ownQueue(m *wire.Method, name string, p realm.Permission) (string, error) {
	name, err := l.queueName(name)
	if err != nil {
		return "", err
	}
	if strings.HasPrefix(name, topology.NativePrefix) {
		return "", wire.Errorf(wire.AccessRefused, "%v is not for '%s', which stands for a durable; use the command perdure durable", m.ID, name)
	}
	return name, l.c.permit(p, m.ID, name)
}

func (l *lane) deleteQueue(m *wire.Method) (*wire.Method, error) {
	name, err := l.ownQueue(m, stripped(m.Queue), realm.MayCreateDurables)
	if err != nil {
		return nil, err
	}
	var q *topology.Queue
	err = l.host.Read(func(t *topology.Topology) error {
		q = t.Queue(name)
		return nil
	})
	if err != nil || q == nil { // a missing queue is no error, and leaves no record
		return &wire.Method{ID: wire.QueueDeleteOK}, err
	}
	messages, err := l.host.DeleteQueue(l.c.wanted, name, l.c.number, m.IfUnused, m.IfEmpty)
	l.c.recordDeletion(m.ID, q, messages, err)
	return &wire.Method{ID: wire.QueueDeleteOK, Messages: count(messages)}, err
}

func (l *lane) purge(m *wire.Method) (*wire.Method, error) {
	name, err := l.ownQueue(m, m.Queue, realm.MaySubscribe)
	if err != nil {
		return nil, err
	}
	q, err := l.findQueue(name)
	if err != nil {
		return nil, err
	}
	messages, err := l.host.Purge(l.c.wanted, q)
	l.c.recordDeletion(m.ID, q, messages, err)
	return &wire.Method{ID: wire.QueuePurgeOK, Messages: count(messages)}, err
}
