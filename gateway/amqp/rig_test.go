//go:build integration

package amqp

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
)

var eventually = apitest.Eventually

// node is a server with the gateway.
type node struct {
	*apitest.Node
	gateway *gateway
}

// start opens servers without a realm in the bubble of a test, and waits until they are ready. change may be nil.
func start(t *testing.T, count int, change func(*server.Config)) (nodes []*node) {
	t.Helper()
	for _, p := range apitest.InMemory(t, count) {
		if p.Config.ListenAMQP = p.Reserve(); change != nil {
			change(&p.Config)
		}
		nodes = append(nodes, &node{Node: p})
	}
	for _, n := range nodes {
		n.Open(server.Network{AMQP: func(host *inproc.Host) inproc.ConnGateway {
			n.gateway = Open(host).(*gateway)
			return n.gateway
		}})
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

// shop returns a realm with the virtual host /, and with the endpoint orders for native messages. vhost has further settings, such as ", byte_limit: 1MiB".
func shop(servers int, vhost string) string {
	var services []string
	for i := 1; i <= servers; i++ {
		services = append(services, fmt.Sprintf("{name: main-%d, server: s%d}", i, i))
	}
	return `realm: shop
clusters:
  - name: main
    durability: async
    services: [` + strings.Join(services, ", ") + `]
    stores:
      - {name: orders, durables: [{name: kitchen, type: shared}, {name: ledger, type: standard}]}
      - {name: notes}
endpoints:
  - {name: orders, store: orders}
  - {name: notes, store: notes}
amqp: {vhosts: [{name: /, cluster: main` + vhost + `}]}
`
}

// onOne runs a test in parallel and in a bubble, on one server with the realm of shop.
func onOne(t *testing.T, test func(*testing.T, *node)) {
	t.Helper()
	onSeveral(t, 1, func(t *testing.T, nodes []*node) { test(t, nodes[0]) })
}

// onSeveral is onOne for a cluster.
func onSeveral(t *testing.T, count int, test func(*testing.T, []*node)) {
	t.Helper()
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := start(t, count, nil)
		nodes[0].Apply(shop(count, ""))
		for _, n := range nodes {
			eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		}
		test(t, nodes)
	})
}

// method shortens the tests, which are mostly methods.
type method = wire.Method

// reply is a method from the gateway, with its content if it has one.
type reply struct {
	method
	props   wire.Properties
	encoded string
	body    string
}

func (r reply) String() string {
	return fmt.Sprintf("%v (%d %s) tag %d, body %.40q", r.ID, r.Code, r.Text, r.Tag, r.body)
}

// testConn is a client's connection. It has no goroutine, and reads only while the test waits for a reply. So it can play a client
// that does not read. One goroutine may read from it, while another writes.
type testConn struct {
	net.Conn
	t           *testing.T
	start, tune reply // what the gateway has offered
	frameMax    int
	channels    uint16

	in         []byte
	replies    map[uint16][]reply
	partial    map[uint16]*reply // those that lack content
	left       map[uint16]uint64
	heartbeats int   // that the gateway has sent
	largest    int   // frame, with its overhead
	err        error // why the socket has ended
}

// speak makes a connection of a socket, on which nothing has been sent. The end of the test closes it.
func speak(t *testing.T, socket net.Conn) *testConn {
	t.Cleanup(func() { _ = socket.Close() }) // the test may have closed it
	return &testConn{Conn: socket, t: t, frameMax: maxFrame, replies: map[uint16][]reply{}, partial: map[uint16]*reply{}, left: map[uint16]uint64{}}
}

// dial opens a socket to the gateway.
func (n *node) dial() *testConn { return speak(n.T, must(n.Dial(n.T.Context(), n.AMQPAddr()))) }

// hello is what a client says during the login. With the zero value, guest opens the virtual host /, has all capabilities, and wants no heartbeats.
type hello struct {
	mechanism, secret string // such as PLAIN and "\x00user\x00password"
	properties        wire.Table
	vhost             string
	frameMax          uint32
	channelMax        uint16
	heartbeat         uint16
}

// login goes through the login as far as it can. It returns connection.open-ok, connection.close, or the zero reply if the socket has ended.
func (c *testConn) login(h hello) reply {
	c.t.Helper()
	if h.mechanism == "" {
		h.mechanism, h.secret = "PLAIN", cmp.Or(h.secret, "\x00guest\x00guest")
	}
	all := args("capabilities", args("consumer_cancel_notify", true, "connection.blocked", true, "authentication_failure_close", true))
	c.frameMax = int(cmp.Or(h.frameMax, maxFrame))
	zero := c.on(0)
	if c.write([]byte(wire.Protocol)); zero.await(&c.start, wire.ConnectionStart) {
		zero.send(method{ID: wire.ConnectionStartOK, Args: cmp.Or(h.properties, all), Mechanism: h.mechanism, Secret: h.secret, Locale: "en_US"})
	} else {
		return c.start
	}
	if !zero.await(&c.tune, wire.ConnectionTune) {
		return c.tune
	}
	zero.send(method{ID: wire.ConnectionTuneOK, ChannelMax: h.channelMax, FrameMax: h.frameMax, Heartbeat: h.heartbeat})
	return zero.try(method{ID: wire.ConnectionOpen, Text: cmp.Or(h.vhost, "/")})
}

// connect returns a connection that has logged in, with at most one hello.
func (n *node) connect(h ...hello) *testConn {
	n.T.Helper()
	c := n.dial()
	if r := c.login(append(h, hello{})[0]); r.ID != wire.ConnectionOpenOK {
		n.T.Fatalf("login: %v, %v", r, c.err)
	}
	return c
}

// channel returns the first channel of a new connection.
func (n *node) channel(h ...hello) testChannel {
	n.T.Helper()
	return n.connect(h...).channel()
}

// write sends bytes. If the gateway has closed the socket, the next read shows that.
func (c *testConn) write(b []byte) { _, _ = c.Write(b) }

// readFrame reads a frame. It reports false if the socket ends, or at the deadline.
func (c *testConn) readFrame() bool {
	for c.err == nil && (len(c.in) < wire.Overhead || len(c.in) < wire.Overhead+int(wire.ParseHead(c.in).Size)) {
		c.in = slices.Grow(c.in, 4096)
		n, err := c.Read(c.in[len(c.in):cap(c.in)])
		if c.in = c.in[:len(c.in)+n]; errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
		c.err = err
	}
	if c.err != nil {
		return false
	}
	head := wire.ParseHead(c.in)
	payload, end := string(c.in[wire.HeadSize:][:head.Size]), c.in[wire.HeadSize+head.Size]
	c.in, c.largest = c.in[wire.Overhead+head.Size:], max(c.largest, wire.Overhead+len(payload))
	if err := c.takeFrame(head, payload); err != nil || end != wire.FrameEnd {
		c.t.Errorf("the gateway has sent the frame %+v, which ends with %#x: %v", head, end, err)
	}
	return true
}

func (c *testConn) takeFrame(head wire.Head, payload string) (err error) {
	r := c.partial[head.Channel]
	switch {
	case head.Type == wire.FrameHeartbeat:
		c.heartbeats++
		return nil
	case (r == nil) != (head.Type == wire.FrameMethod):
		return errors.New("it is out of order")
	case r == nil:
		r = new(reply)
		if err = wire.ParseMethod(payload, &r.method); r.ID == wire.BasicDeliver || r.ID == wire.BasicGetOK || r.ID == wire.BasicReturn {
			c.partial[head.Channel] = r
			return err
		}
	case head.Type == wire.FrameHeader:
		if c.left[head.Channel], r.encoded, err = wire.ParseHeader(payload); err == nil {
			err = wire.ParseProperties(r.encoded, &r.props)
		}
	default:
		r.body += payload
		c.left[head.Channel] -= uint64(len(payload))
	}
	if c.left[head.Channel] == 0 {
		delete(c.partial, head.Channel)
		c.replies[head.Channel] = append(c.replies[head.Channel], *r)
	}
	return err
}

// listen reads for a time, or until the socket ends.
func (c *testConn) listen(d time.Duration) {
	_ = c.SetReadDeadline(time.Now().Add(d)) // it fails only for a closed socket
	for c.readFrame() {
	}
}

// closedWith waits for connection.close, and checks its code and a part of its text. It answers, and waits for the end of the socket.
func (c *testConn) closedWith(code wire.Code, says string) {
	c.t.Helper()
	c.on(0).closedWith(code, says)
}

// close ends the connection in order.
func (c *testConn) close() {
	c.t.Helper()
	c.on(0).call(method{ID: wire.ConnectionClose, Code: wire.Success})
	_ = c.Close() // the gateway may have been first
}

// testChannel is a channel of a connection, or its channel 0.
type testChannel struct {
	*testConn
	number uint16
}

// on returns a channel, and does not open it.
func (c *testConn) on(number uint16) testChannel { return testChannel{c, number} }

// channel opens a further channel.
func (c *testConn) channel() testChannel {
	c.t.Helper()
	c.channels++
	ch := c.on(c.channels)
	ch.call(method{ID: wire.ChannelOpen})
	return ch
}

func (ch testChannel) send(m method) { ch.write(wire.AppendMethod(nil, ch.number, &m)) }

// await takes the channel's first reply with one of some ids, and reports true. The other replies stay.
// Otherwise it takes the close of the channel or of the connection, or the zero reply if the socket has ended.
func (ch testChannel) await(r *reply, ids ...wire.ID) bool {
	ch.t.Helper()
	_ = ch.SetReadDeadline(time.Now().Add(apitest.Patience)) // it fails only for a closed socket
	take := func(number uint16, ids ...wire.ID) bool {
		list := ch.replies[number]
		at := slices.IndexFunc(list, func(r reply) bool { return slices.Contains(ids, r.ID) })
		if at >= 0 {
			*r = list[at]
			copy(list[1:], list[:at])
			ch.replies[number] = list[1:]
		}
		return at >= 0
	}
	for !take(ch.number, ids...) {
		if *r = (reply{}); take(ch.number, wire.ChannelClose) || take(0, wire.ConnectionClose) || ch.err != nil {
			return false
		}
		if !ch.readFrame() && ch.err == nil {
			ch.t.Fatalf("channel %d still waits for %v, and has %v", ch.number, ids, ch.replies[ch.number])
		}
	}
	return true
}

// expect returns the first reply with one of some ids. It must come.
func (ch testChannel) expect(ids ...wire.ID) (r reply) {
	ch.t.Helper()
	if !ch.await(&r, ids...) {
		ch.t.Fatalf("channel %d waits for %v, and gets %v; the socket has the error %v", ch.number, ids, r, ch.err)
	}
	return r
}

// answersTo returns the ids that answer a method.
func answersTo(id wire.ID) []wire.ID {
	switch id {
	case wire.BasicGet:
		return []wire.ID{wire.BasicGetOK, wire.BasicGetEmpty}
	case wire.ExchangeUnbind:
		return []wire.ID{wire.ExchangeUnbindOK}
	}
	return []wire.ID{id + 1}
}

// try sends a method, and returns its answer or a close.
func (ch testChannel) try(m method) (r reply) {
	ch.t.Helper()
	ch.send(m)
	ch.await(&r, answersTo(m.ID)...)
	return r
}

// call sends a method, which must succeed, and returns its answer.
func (ch testChannel) call(m method) reply {
	ch.t.Helper()
	ch.send(m)
	return ch.expect(answersTo(m.ID)...)
}

// closedWith waits for a close, checks its code and a part of its text, and answers. It opens a channel again, so that the test can continue.
func (ch testChannel) closedWith(code wire.Code, says string) (r reply) {
	ch.t.Helper()
	ch.await(&r)
	if r.Code != code || !strings.Contains(r.Text, says) || code.Soft() != (r.ID == wire.ChannelClose) && ch.number != 0 {
		ch.t.Errorf("got %v, want a close with %d and %q; the socket has the error %v", r, code, says, ch.err)
	}
	if r.ID == wire.ChannelClose {
		ch.send(method{ID: wire.ChannelCloseOK})
		ch.call(method{ID: wire.ChannelOpen})
		return r
	}
	ch.on(0).send(method{ID: wire.ConnectionCloseOK})
	if ch.listen(apitest.Patience); ch.err == nil {
		ch.t.Errorf("the socket is still open after %v", r)
	}
	return r
}

// refused sends a method, and is then closedWith.
func (ch testChannel) refused(m method, code wire.Code, says string) {
	ch.t.Helper()
	ch.send(m)
	if r := ch.closedWith(code, says); r.Cause != m.ID {
		ch.t.Errorf("%v names %v as its cause, want %v", r, r.Cause, m.ID)
	}
}

// quiet checks that the channel has no reply left, and gets none for a second.
func (ch testChannel) quiet() {
	ch.t.Helper()
	if ch.listen(time.Second); len(ch.replies[ch.number]) > 0 || len(ch.replies[0]) > 0 || ch.err != nil {
		ch.t.Errorf("channel %d has got %v, and its connection %v; the socket has the error %v", ch.number, ch.replies[ch.number], ch.replies[0], ch.err)
	}
}

// queue declares a durable queue. pairs are its arguments, as for args.
func (ch testChannel) queue(name string, pairs ...any) reply {
	ch.t.Helper()
	return ch.call(method{ID: wire.QueueDeclare, Queue: name, Durable: true, Args: args(pairs...)})
}

func (ch testChannel) exchange(name, kind string, pairs ...any) {
	ch.t.Helper()
	ch.call(method{ID: wire.ExchangeDeclare, Exchange: name, Type: kind, Args: args(pairs...)})
}

func (ch testChannel) bind(queue, exchange, key string, pairs ...any) {
	ch.t.Helper()
	ch.call(method{ID: wire.QueueBind, Queue: queue, Exchange: exchange, Key: key, Args: args(pairs...)})
}

// frames returns the frames of a publish.
func (ch testChannel) frames(m method, p wire.Properties, body string) []byte {
	m.ID = wire.BasicPublish
	return wire.AppendContent(wire.AppendMethod(nil, ch.number, &m), ch.number, p.Encode(), []byte(body), ch.frameMax)
}

// publishWith publishes a message. m needs no id.
func (ch testChannel) publishWith(m method, p wire.Properties, body string) {
	ch.write(ch.frames(m, p, body))
}

// publish publishes a message without properties for each body.
func (ch testChannel) publish(exchange, key string, bodies ...string) {
	var all []byte
	for _, body := range bodies {
		all = append(all, ch.frames(method{Exchange: exchange, Key: key}, wire.Properties{}, body)...)
	}
	ch.write(all)
}

// confirms selects confirmations, and returns the channel.
func (ch testChannel) confirms() testChannel {
	ch.t.Helper()
	ch.call(method{ID: wire.ConfirmSelect})
	return ch
}

// outcomes waits for the confirmations of the publishes from first to last, which must come in order. It returns a + for each ack, and a - for each nack.
func (ch testChannel) outcomes(first, last uint64) (signs string) {
	ch.t.Helper()
	for first <= last {
		r := ch.expect(wire.BasicAck, wire.BasicNack)
		if r.Tag < first || r.Tag > last || r.Tag > first && !r.Multiple {
			ch.t.Fatalf("got %v, want the confirmation of %d", r, first)
		}
		signs += strings.Repeat(map[wire.ID]string{wire.BasicAck: "+", wire.BasicNack: "-"}[r.ID], int(r.Tag-first+1))
		first = r.Tag + 1
	}
	return signs
}

// count returns how many messages wait in a queue, after the channel's earlier methods have taken effect.
func (ch testChannel) count(queue string) int {
	ch.t.Helper()
	return int(ch.call(method{ID: wire.QueueDeclare, Queue: queue, Passive: true}).Messages)
}

func (ch testChannel) qos(prefetch uint16, global bool) {
	ch.t.Helper()
	ch.call(method{ID: wire.BasicQos, Prefetch: prefetch, Global: global})
}

// consume begins a consumer that must acknowledge, and returns its tag.
func (ch testChannel) consume(queue string) string {
	ch.t.Helper()
	return ch.call(method{ID: wire.BasicConsume, Queue: queue}).Consumer
}

// next returns the next delivery.
func (ch testChannel) next() reply {
	ch.t.Helper()
	return ch.expect(wire.BasicDeliver)
}

// receive checks the bodies of the next deliveries. A * behind a body stands for redelivered. It returns the last delivery.
func (ch testChannel) receive(bodies ...string) (r reply) {
	ch.t.Helper()
	var got []string
	for range bodies {
		r = ch.next()
		got = append(got, r.marked())
	}
	if !slices.Equal(got, bodies) {
		ch.t.Errorf("channel %d has received %.40q, want %.40q", ch.number, got, bodies)
	}
	return r
}

func (r reply) marked() string {
	if r.Redelivered {
		return r.body + "*"
	}
	return r.body
}

// get returns a message that the channel then holds. The queue must have one.
func (ch testChannel) get(queue string) reply {
	ch.t.Helper()
	r := ch.call(method{ID: wire.BasicGet, Queue: queue})
	if r.ID != wire.BasicGetOK {
		ch.t.Fatalf("the queue %s is empty", queue)
	}
	return r
}

// has empties a queue with basic.get, and checks the bodies as receive does.
func (ch testChannel) has(queue string, bodies ...string) {
	ch.t.Helper()
	var got []string
	for m := (method{ID: wire.BasicGet, Queue: queue, NoAck: true}); ; {
		r := ch.call(m)
		if r.ID == wire.BasicGetEmpty {
			break
		}
		got = append(got, r.marked())
	}
	if !slices.Equal(got, bodies) {
		ch.t.Errorf("the queue %s has %.40q, want %.40q", queue, got, bodies)
	}
}

func (ch testChannel) ack(tag uint64) { ch.send(method{ID: wire.BasicAck, Tag: tag}) }

// ackAll acknowledges all that the channel holds.
func (ch testChannel) ackAll() { ch.send(method{ID: wire.BasicAck, Multiple: true}) }

func (ch testChannel) reject(tag uint64, requeue bool) {
	ch.send(method{ID: wire.BasicReject, Tag: tag, Requeue: requeue})
}
