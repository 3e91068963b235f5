package amqp

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/storename"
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
func (ch *channel) queueName(name string) (string, error) {
	if name = cmp.Or(name, ch.lastQueue); name == "" {
		return "", wire.Errorf(wire.NotFound, "no previously declared queue")
	}
	return strings.Clone(name), nil // so a consumer does not keep the whole frame
}

// change carries out an operation for a user who may change the topology. It concerns one exchange, or the two ends of a binding.
func (ch *channel) change(m *wire.Method, ends []routing.Target, do vhost.Operation) error {
	object, uses := ends[0].Name, []use{configuring(ends[0].Name)}
	if len(ends) > 1 {
		object += " -> " + ends[1].Name
		uses = []use{writing(ends[1].Name), reading(ends[0].Name)}
	}
	if err := ch.conn.permit(realm.MayCreateDurables, m.ID, object, uses...); err != nil {
		return err
	}
	changed, temporary := false, false
	err := ch.host.Change(func(e *topology.Editor) error {
		if err := context.Cause(ch.conn.methodsCtx); err != nil {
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
		ch.conn.recordChange(m.ID, object, temporary, err)
	}
	return err
}

func (ch *channel) declareExchange(m *wire.Method) (*wire.Method, error) {
	ok, name := &wire.Method{ID: wire.ExchangeDeclareOK}, stripped(m.Exchange)
	if endpoint, native := vhost.Native(name); native {
		return ok, ch.conn.findEndpoint(endpoint)
	}
	if m.Passive {
		return ok, ch.host.Read(func(t *topology.Topology) error { return t.FindExchange(name) })
	}
	if err := validName(name); err != nil {
		return nil, err
	}
	denied := ch.conn.judgeForwarding(realm.MayCreateDurables, name, m.Args.Get("alternate-exchange"))
	err := ch.change(m, []routing.Target{{Name: name, Exchange: true}}, func(e *topology.Editor) error {
		if denied != nil && e.Exchange(name) == nil {
			return topology.ErrMustExist
		}
		return e.DeclareExchange(topology.Exchange{Name: name, Type: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal, Args: m.Args})
	})
	if errors.Is(err, topology.ErrMustExist) {
		err = ch.conn.deny(m.ID, name, denied)
	}
	return ok, err
}

// findEndpoint returns why the user cannot publish to an endpoint, or nil. The permission comes first, so that nobody learns other names.
func (c *connection) findEndpoint(endpoint string) error {
	if err := c.permitOn(endpoint, realm.MayPublish, wire.ExchangeDeclare, topology.NativePrefix+endpoint); err != nil {
		return err
	}
	if err := c.checkNativeEndpoint(endpoint); err != nil {
		return err
	}
	if c.gateway.server.Store(endpoint) == nil {
		return wire.Errorf(wire.NotFound, "no exchange '%s%s' in vhost '%s': the realm has no such endpoint", topology.NativePrefix, endpoint, c.vhost.Name)
	}
	return nil
}

// checkNativeEndpoint refuses the endpoints of virtual hosts. Their names would lead around exclusive queues, user_id and the rules of the topology.
func (c *connection) checkNativeEndpoint(endpoint string) error {
	if !storename.MayBeVirtual(endpoint) {
		return nil
	}
	hosts, _ := c.gateway.server.VirtualHosts()
	for _, v := range hosts {
		if endpoint == v.Messages || endpoint == v.Topology || endpoint == v.Letters {
			return wire.Errorf(wire.AccessRefused, "the endpoint '%s' belongs to a virtual host; use the names of its queues and exchanges", endpoint)
		}
	}
	return nil
}

func (ch *channel) deleteExchange(m *wire.Method) (*wire.Method, error) {
	name := stripped(m.Exchange)
	return &wire.Method{ID: wire.ExchangeDeleteOK}, ch.change(m, []routing.Target{{Name: name, Exchange: true}}, func(e *topology.Editor) error {
		return e.DeleteExchange(name, m.IfUnused)
	})
}

// bind carries out the four methods that add or remove a binding.
func (ch *channel) bind(m *wire.Method) (_ *wire.Method, err error) {
	b := routing.Binding{Source: stripped(m.Exchange), Key: m.Key, Args: m.Args, Target: routing.Target{Name: stripped(m.Destination), Exchange: true}}
	if m.ID == wire.QueueBind || m.ID == wire.QueueUnbind {
		name, err := ch.queueName(stripped(m.Queue))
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
	return &wire.Method{ID: ok}, ch.change(m, ends, func(e *topology.Editor) error { return do(e, b, ch.conn.owner()) })
}

func (ch *channel) declareQueue(m *wire.Method) (_ *wire.Method, err error) {
	ok := &wire.Method{ID: wire.QueueDeclareOK, Queue: stripped(m.Queue)}
	var q *topology.Queue
	var messages uint64
	switch name := ok.Queue; {
	case name == replyTo:
		ok.Consumers = 1
	case strings.HasPrefix(name, replyTo+"."):
		ok.Consumers, err = 1, ch.host.Read(func(t *topology.Topology) error {
			if t.Queue(name) == nil {
				return t.Missing("queue", name)
			}
			return nil
		})
	case strings.HasPrefix(name, topology.NativePrefix):
		err = ch.describeNative(ok)
	case m.Passive:
		q, messages, err = ch.inspectQueue(name, !m.NoWait)
	default:
		d := topology.Declaration{Name: name, Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Args: m.Args}
		if name == "" {
			d.Name, d.Generated = randomName("amq.gen-"), true
		}
		q, messages, err = ch.createQueue(d, !m.NoWait)
	}
	if err != nil {
		return nil, err
	}
	if q != nil {
		ok.Queue, ok.Messages = q.Name, count(messages)
		ch.host.View(func(t *topology.Topology) { ok.Consumers = uint32(t.Consumers(q.ID)) })
	}
	ch.lastQueue = strings.Clone(ok.Queue)
	return ok, nil
}

// inspectQueue carries out a passive declaration. counts says that the caller needs the number of ready messages.
func (ch *channel) inspectQueue(name string, counts bool) (q *topology.Queue, ready uint64, err error) {
	q, ready, err = ch.host.InspectQueue(func(t *topology.Topology) (*topology.Queue, error) { return t.FindQueue(name, ch.conn.owner()) })
	if q != nil || err != nil {
		return q, ready, err
	}
	q, err = ch.findQueue(name)
	if err == nil {
		err = ch.renewExpiry(q)
	}
	if err == nil && counts {
		ready, err = ch.host.Count(q)
	}
	return q, ready, err
}

// createQueue is inspectQueue for a declaration that is not passive.
func (ch *channel) createQueue(d topology.Declaration, counts bool) (q *topology.Queue, ready uint64, err error) {
	c := ch.conn
	err = validName(d.Name)
	if err == nil {
		err = c.permit(realm.MayCreateDurables, wire.QueueDeclare, d.Name, configuring(d.Name))
	}
	if err != nil {
		return nil, 0, err
	}
	denied := c.judgeForwarding(realm.MayPublish, d.Name, d.Args.Get("x-dead-letter-exchange")) // the gateway publishes the letters under its own identity
	d.By, d.MustExist = c.owner(), denied != nil
	if d.Exclusive {
		c.owns.Store(true)
	}
	defaults := c.gateway.server.QuorumDefaults(c.vhost.Name)
	q, ready, err = ch.host.Redeclare(d, defaults)
	if q != nil || err != nil {
		return q, ready, err
	}
	q, created, err := ch.host.DeclareQueueWith(d, defaults)
	switch {
	case errors.Is(err, topology.ErrMustExist):
		err = c.deny(wire.QueueDeclare, d.Name, denied)
	case created:
		c.recordChange(wire.QueueDeclare, d.Name, q.Temporary(), nil)
	case err == nil && counts:
		ready, err = ch.host.Count(q)
	}
	return q, ready, err
}

// findQueue returns a queue that exists now, and that the connection may use.
func (ch *channel) findQueue(name string) (q *topology.Queue, err error) {
	err = ch.host.Read(func(t *topology.Topology) (err error) {
		q, err = t.FindQueue(name, ch.conn.owner())
		return err
	})
	return q, err
}

// renewExpiry makes the time of x-expires begin again.
func (ch *channel) renewExpiry(q *topology.Queue) error {
	if q.Expires <= 0 {
		return nil
	}
	return ch.host.Change(func(e *topology.Editor) error {
		_, err := e.FindQueue(q.Name, ch.conn.owner())
		e.Use(q.ID)
		return err
	})
}

// ownQueue returns the name of a queue that a method changes, if the user has the permission for that.
func (ch *channel) ownQueue(m *wire.Method, name string, p realm.Permission, r realm.Right) (string, error) {
	name, err := ch.queueName(name)
	if err != nil {
		return "", err
	}
	if strings.HasPrefix(name, topology.NativePrefix) {
		return "", wire.Errorf(wire.AccessRefused, "%v is not for '%s', which stands for a durable; use the command perdure durable", m.ID, name)
	}
	return name, ch.conn.permit(p, m.ID, name, use{r, name})
}

func (ch *channel) deleteQueue(m *wire.Method) (*wire.Method, error) {
	name, err := ch.ownQueue(m, stripped(m.Queue), realm.MayCreateDurables, realm.ToConfigure)
	if err != nil {
		return nil, err
	}
	var q *topology.Queue
	err = ch.host.Read(func(t *topology.Topology) error {
		q = t.Queue(name)
		return nil
	})
	if err != nil || q == nil { // a missing queue is no error, and leaves no record
		return &wire.Method{ID: wire.QueueDeleteOK}, err
	}
	messages, err := ch.host.DeleteQueue(ch.conn.methodsCtx, name, ch.conn.number, m.IfUnused, m.IfEmpty)
	ch.conn.recordDeletion(m.ID, q, messages, err)
	return &wire.Method{ID: wire.QueueDeleteOK, Messages: count(messages)}, err
}

func (ch *channel) purge(m *wire.Method) (*wire.Method, error) {
	name, err := ch.ownQueue(m, m.Queue, realm.MaySubscribe, realm.ToRead)
	if err != nil {
		return nil, err
	}
	q, err := ch.findQueue(name)
	if err != nil {
		return nil, err
	}
	messages, err := ch.host.Purge(ch.conn.methodsCtx, q)
	ch.conn.recordDeletion(m.ID, q, messages, err)
	return &wire.Method{ID: wire.QueuePurgeOK, Messages: count(messages)}, err
}
