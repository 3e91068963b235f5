//go:build amqp && linux

package differential

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	channels = 4
	probe    = 9 // the channel of each connection that asks for the state of queues
)

func connectionOf(channel int) int { return (channel - 1) / 2 }

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// A session plays steps at one broker. It remembers what the answers say about channels and queues, but it is not a model of a broker.
type session struct {
	address     string
	names       names
	connections [2]*connection
	probing     [2]bool
	channels    [channels + 1]channel
	queues      map[string]*queue
	exchanges   map[string]table   // the declarations; some of the exchanges may have deleted themselves
	answers     []answer           // to the current step
	states      []answer           // of the queues, from the last round
	closedOn    []held             // the messages that channels have held when they closed
	expired     int                // what heldExpired has returned before the current step
	outlived    [channels + 1]bool // by channel: a queue has gone during its last transaction
}

type channel struct {
	open, confirms, transactional bool
	limited                       bool // by a global basic.qos
	limit                         int  // of the last basic.qos, if that was global
	miscounts                     bool // it held a message of basic.get at a global basic.qos
	publishing                    bool // its transaction has a message
	mixed                         bool // one step has delivered to two consumers, so the brokers may have given different tags
	current                       string
	published, lastTag            int
	unconfirmed                   []int
	consumers                     map[string]consumer
	held, uncommitted             []held
}

func (c *channel) busy() bool { return len(c.consumers)+len(c.held)+len(c.uncommitted) > 0 }

type consumer struct {
	queue *queue // nil for direct reply-to
	noAck bool
}

type held struct {
	tag     int
	queue   *queue
	again   bool // it is redelivered
	got     bool // by basic.get
	expired bool // it has the expiration 0
}

type queue struct {
	name        string
	declaration table
	owner       int // the connection that has declared it
	messages    int
	gone        bool
}

func (q *queue) argument(name string) any {
	if q == nil {
		return nil
	}
	return inner(q.declaration, "arguments")[name]
}

func (q *queue) quorum() bool { return q.argument("x-queue-type") == "quorum" }

func (q *queue) refuses() bool { return q.argument("x-overflow") == "reject-publish" }

// drops reports whether a queue drops its oldest messages at a limit.
func (q *queue) drops() bool {
	return !q.refuses() && (q.argument("x-max-length") != nil || q.argument("x-max-length-bytes") != nil)
}

var sessions atomic.Int64

func newSession(address string) *session {
	return &session{
		address: address, names: names{fmt.Sprintf("s%d-", sessions.Add(1)), map[string]string{}},
		queues: map[string]*queue{}, exchanges: map[string]table{},
	}
}

// consumers counts the consumers of a queue.
func (s *session) consumers(q *queue) (n int) {
	for _, c := range s.channels {
		for _, consumer := range c.consumers {
			if q != nil && consumer.queue == q {
				n++
			}
		}
	}
	return n
}

// heldExpired counts the held messages that expire when they return to their queues.
func (s *session) heldExpired() (n int) {
	for _, c := range s.channels {
		for _, h := range slices.Concat(c.held, c.uncommitted) {
			if h.expired {
				n++
			}
		}
	}
	return n
}

func (s *session) hasQueue(test func(*queue) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.queues)), test)
}

func (s *session) note(channel int, format string, args ...any) {
	s.answers = append(s.answers, answer{channel: channel, name: fmt.Sprintf(format, args...)})
}

func (s *session) connect(i int, options table) bool {
	if s.connections[i] == nil {
		s.connections[i], _ = dial(s.address, options, &s.names) // the reasons of the brokers differ
	}
	if s.connections[i] == nil {
		s.note(0, "the login has failed")
	}
	return s.connections[i] != nil
}

// forget takes a channel as closed.
func (s *session) forget(channel int) {
	c := &s.channels[channel]
	s.closedOn = slices.Concat(s.closedOn, c.held, c.uncommitted)
	clear(s.channels[channel : channel+1])
}

func (s *session) drop(i int) {
	_ = s.connections[i].flush() // the broker may have closed the socket
	_ = s.connections[i].socket.Close()
	s.connections[i], s.probing[i] = nil, false
	s.forget(2*i + 1)
	s.forget(2*i + 2)
	// A broker may or may not cancel the consumers of exclusive queues while it closes their connection.
	s.answers = slices.DeleteFunc(s.answers, func(a answer) bool { return a.name == "basic.cancel" && connectionOf(a.channel) == i })
}

// call sends a method and returns its reply, or the method that closes the channel or the connection. It records all other methods.
func (s *session) call(i, channel int, method string, fields table) answer {
	c := s.connections[i]
	c.out.method(channel, method, fields)
	for {
		a, err := c.read()
		switch {
		case err != nil:
			a = answer{name: "broken: " + err.Error()}
			fallthrough
		case a.name == "connection.close":
			c.out.method(0, "connection.close-ok", nil)
			s.answers = append(s.answers, a)
			s.drop(i)
			return a
		case a.name == "channel.close" && a.channel == probe:
			c.out.method(probe, "channel.close-ok", nil)
			s.probing[i] = false
			return a
		case a.channel == channel && (a.name == method+"-ok" || a.name == "basic.get-empty"):
			// For a quorum queue, RabbitMQ also counts the cancelled consumers and the calls of basic.get whose messages are held.
			if a.name == "queue.declare-ok" && s.queues[a.fields["queue"]].quorum() {
				delete(a.fields, "consumers")
			}
			return a
		}
		s.record(i, a)
		if a.name == "channel.close" && a.channel == channel {
			return a
		}
	}
}

// record adds a method to the answers of the step.
func (s *session) record(i int, a answer) {
	if a.channel > channels {
		s.note(0, "on a wrong channel: %v", a)
		return
	}
	c := &s.channels[a.channel]
	switch a.name {
	case "channel.close":
		s.connections[i].out.method(a.channel, "channel.close-ok", nil)
		_ = s.connections[i].flush() // RabbitMQ gives the channel's messages back only then. The next read finds a broken socket
		s.forget(a.channel)
		// A commit that fails may still deliver to its own channel, before or after the close.
		s.answers = slices.DeleteFunc(s.answers, func(b answer) bool { return b.name == "basic.deliver" && b.channel == a.channel })
	case "basic.cancel", "basic.cancel-ok":
		delete(c.consumers, a.fields["consumer"])
	case "basic.ack", "basic.nack":
		before := len(c.unconfirmed)
		c.unconfirmed = slices.DeleteFunc(c.unconfirmed, func(n int) bool {
			covered := n == a.number("tag") || n < a.number("tag") && a.fields["multiple"] != ""
			if covered {
				s.answers = append(s.answers, answer{channel: a.channel, name: a.name, fields: map[string]string{"tag": fmt.Sprint(n)}})
			}
			return covered
		})
		if len(c.unconfirmed) < before {
			return
		}
	case "basic.deliver":
		if slices.ContainsFunc(s.answers, func(b answer) bool { return b.name == "channel.close" && b.channel == a.channel }) {
			return
		}
		to, known := c.consumers[a.fields["consumer"]]
		if !known {
			s.note(a.channel, "a delivery without a consumer")
		}
		a.chosen = c.limited && len(c.consumers) > 1 || s.consumers(to.queue) > 1 && to.queue.argument("x-single-active-consumer") != true
		fallthrough
	case "basic.get-ok":
		// Tags must count up. The test checks that here, because the order between consumers is open.
		if c.lastTag++; a.number("tag") != c.lastTag {
			s.note(a.channel, "a wrong delivery tag")
		}
	}
	s.answers = append(s.answers, a)
}

// play sends a step, and waits until its channel has handled it.
func (s *session) play(st step) {
	s.answers, s.states, s.expired = nil, nil, s.heldExpired()
	i, c := connectionOf(st.channel), &s.channels[st.channel]
	if st.method == "reconnect" {
		s.disconnect(i)
		s.connect(i, st.fields)
		return
	}
	if !s.connect(i, nil) {
		return
	}
	if !c.open {
		if s.call(i, st.channel, "channel.open", nil).name != "channel.open-ok" {
			return
		}
		*c = channel{open: true, consumers: map[string]consumer{}}
	}
	fields := st.fields
	if n := number(fields, "held"); n > 0 {
		fields = with(fields, "tag", c.held[n-1].tag)
	}
	s.before(st, fields)
	var reply answer
	if _, replies := layouts[st.method+"-ok"]; replies && !bit(fields, "no-wait") {
		if reply = s.call(i, st.channel, st.method, fields); c.open {
			s.record(i, reply)
		}
	} else {
		s.connections[i].out.method(st.channel, st.method, fields)
		s.call(i, st.channel, "exchange.declare", table{"exchange": "amq.direct", "passive": true})
	}
	if c.open {
		s.after(st, reply)
	}
}

// before notes the effects of a step that must be known when its first answer arrives.
func (s *session) before(st step, fields table) {
	c := &s.channels[st.channel]
	switch st.method {
	case "basic.publish":
		c.publishing = c.transactional
		if c.confirms {
			c.published++
			c.unconfirmed = append(c.unconfirmed, c.published)
		}
	case "basic.qos":
		c.limited = c.limited || bit(fields, "global")
		if c.limit = 0; bit(fields, "global") {
			c.limit = number(fields, "count")
		}
		c.miscounts = c.miscounts || bit(fields, "global") && slices.ContainsFunc(c.held, func(h held) bool { return h.got })
	case "basic.recover", "basic.recover-async":
		c.held = nil
	case "basic.ack", "basic.nack", "basic.reject":
		tag := number(fields, "tag")
		if tag != 0 && !slices.ContainsFunc(c.held, func(h held) bool { return h.tag == tag }) || tag == 0 && !bit(fields, "multiple") {
			return
		}
		c.held = slices.DeleteFunc(c.held, func(h held) bool {
			settled := h.tag == tag || bit(fields, "multiple") && (h.tag < tag || tag == 0)
			if settled && c.transactional {
				c.uncommitted = append(c.uncommitted, h)
			}
			return settled
		})
	}
}

// after notes the effects of a step that has succeeded.
func (s *session) after(st step, reply answer) {
	c := &s.channels[st.channel]
	name := cmp.Or(reply.fields["queue"], text(st.fields, "queue"), c.current)
	switch st.method {
	case "channel.close":
		s.forget(st.channel)
	case "exchange.declare":
		if x := text(st.fields, "exchange"); !bit(st.fields, "passive") && strings.HasPrefix(x, "$") {
			s.exchanges[x] = st.fields
		}
	case "exchange.delete":
		delete(s.exchanges, text(st.fields, "exchange"))
	case "queue.declare":
		c.current = name
		if s.queues[name] == nil && name != replyQueue && !strings.HasPrefix(name, "%reply") {
			s.queues[name] = &queue{name: name, declaration: st.fields, owner: connectionOf(st.channel)}
		}
	case "basic.consume":
		c.consumers[reply.fields["consumer"]] = consumer{s.queues[name], bit(st.fields, "no-ack")}
	case "basic.get":
		if reply.name == "basic.get-ok" && !bit(st.fields, "no-ack") {
			c.held = append(c.held, held{reply.number("tag"), s.queues[name], reply.fields["redelivered"] != "", true, false})
		}
	case "confirm.select":
		c.confirms = true
	case "tx.select":
		c.transactional = true
	case "tx.commit":
		c.uncommitted, c.publishing = nil, false
	case "tx.rollback":
		c.held, c.uncommitted, c.publishing = slices.Concat(c.uncommitted, c.held), nil, false
	}
}

// ask calls a method on the probe channel of a connection.
func (s *session) ask(i int, method string, fields table) answer {
	if !s.connect(i, nil) {
		return answer{}
	}
	if !s.probing[i] {
		if a := s.call(i, probe, "channel.open", nil); a.name != "channel.open-ok" {
			return a
		}
		s.probing[i] = true
	}
	return s.call(i, probe, method, fields)
}

// round asks each queue for its state, and then each channel that may get something for a sign of life.
// It reports whether the broker still owes a confirmation, or the end of an exclusive queue.
func (s *session) round() (owes bool) {
	s.states = nil
	for _, name := range sorted(s.queues) {
		q := s.queues[name]
		a := answer{name: "no queue", fields: map[string]string{"queue": name}}
		if !q.gone {
			switch reply := s.ask(q.owner, "queue.declare", table{"queue": name, "passive": true}); {
			case reply.name == "queue.declare-ok":
				a.name, a.fields, q.messages = "queue", reply.fields, reply.number("messages")
			case reply.number("code") == 404:
				q.gone = true
			default:
				a.name, a.fields["code"], owes = "unreachable queue", reply.fields["code"], true
			}
		}
		s.states = append(s.states, a)
	}
	for n := range s.channels {
		if c := &s.channels[n]; len(c.consumers)+len(c.unconfirmed) > 0 {
			s.call(connectionOf(n), n, "channel.flow", table{"active": true})
			owes = owes || len(c.unconfirmed) > 0
		}
	}
	return owes
}

// ordered returns the answers of the step in an order that does not depend on timing.
func (s *session) ordered() []answer {
	stream := func(a answer) string {
		if a.name == "basic.deliver" || a.name == "basic.cancel" {
			return fmt.Sprint("consumer", a.channel, a.fields["consumer"])
		}
		return fmt.Sprint("channel", a.channel)
	}
	list := slices.Clone(s.answers)
	slices.SortStableFunc(list, func(a, b answer) int { return cmp.Compare(stream(a), stream(b)) })
	return list
}

// seen returns what the test compares after a step.
func (s *session) seen() []answer {
	list := s.ordered()
	for i, a := range list {
		if a.name == "basic.deliver" {
			list[i].fields = maps.Clone(a.fields)
			delete(list[i].fields, "tag") // record has checked it
		}
	}
	return append(list, s.states...)
}

// finish ends a step.
func (s *session) finish() {
	var last answer
	for _, a := range s.ordered() {
		if c := &s.channels[a.channel]; a.name == "basic.deliver" && c.open {
			if to := c.consumers[a.fields["consumer"]]; !to.noAck {
				c.held = append(c.held, held{a.number("tag"), to.queue, a.fields["redelivered"] != "", false, a.fields["expiration"] == "0"})
			}
			c.mixed = c.mixed || last.channel == a.channel && last.fields["consumer"] != a.fields["consumer"]
			last = a
		}
	}
	for n, c := range s.channels {
		s.outlived[n] = c.publishing && (s.outlived[n] || s.hasQueue(func(q *queue) bool { return q.gone }))
	}
	maps.DeleteFunc(s.queues, func(_ string, q *queue) bool { return q.gone })
}

func (s *session) disconnect(i int) {
	if s.connections[i] != nil && s.call(i, 0, "connection.close", table{"code": 200}).name == "connection.close-ok" {
		s.drop(i)
	}
}

// close removes what the session has created.
func (s *session) close() {
	for name, q := range s.queues {
		s.ask(q.owner, "queue.delete", table{"queue": name})
	}
	for name := range s.exchanges {
		s.ask(0, "exchange.delete", table{"exchange": name})
	}
	s.disconnect(0)
	s.disconnect(1)
}
