//go:build integration

package greedy

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// The types of arguments beside numbers. A string is a short one, and a byte has flags.
type (
	long  string
	table string
)

const (
	ticket = uint16(0)
	none   = byte(0)
	// deepQueues each have the same two messages of largeBody.
	deepQueues = 200
)

// inMethods has the arguments of an ordinary request, by the name of the method in the door's source. If the door cannot decode a method
// that a client may send, the test fails until that has its arguments here.
var inMethods = map[string][]any{
	"ConnectionStartOK": {table(""), "PLAIN", long(""), "en_US"}, "ConnectionTuneOK": {uint16(0), uint32(0), uint16(0)}, "ConnectionOpen": {"/", "", none},
	"ConnectionClose": {uint16(200), "", uint32(0)}, "ConnectionUpdateSecret": {long(""), ""},
	"ChannelOpen": {""}, "ChannelFlow": {byte(1)}, "ChannelClose": {uint16(200), "", uint32(0)}, "AccessRequest": {"", none},
	"ExchangeDeclare": {ticket, "spare", "headers", none, table("")}, "ExchangeDelete": {ticket, "gone", none},
	"ExchangeBind": {ticket, "amq.topic", "amq.match", "", none, table("")}, "ExchangeUnbind": {ticket, "amq.topic", "amq.match", "", none, table("")},
	"QueueDeclare": {ticket, "spare", none, table("")}, "QueuePurge": {ticket, "spare", none}, "QueueDelete": {ticket, "gone", none},
	"QueueBind": {ticket, "spare", "amq.match", "", none, table("")}, "QueueUnbind": {ticket, "spare", "amq.match", "", table("")},
	"BasicQos": {uint32(0), uint16(0), none}, "BasicConsume": {ticket, "spare", "", none, table("")}, "BasicCancel": {"gone", none},
	"BasicPublish": {ticket, "", "nowhere", byte(1)}, "BasicGet": {ticket, "spare", none},
	"BasicAck": {uint64(0), byte(1)}, "BasicNack": {uint64(0), byte(3)}, "BasicReject": {uint64(1), byte(1)},
	"BasicRecover": {byte(1)}, "BasicRecoverAsync": {byte(1)}, "ConfirmSelect": {none},
}

// ofServers matches the methods that only a server sends, unless inMethods has them. The test sends them without arguments.
var ofServers = regexp.MustCompile(`OK$|^Connection(Start|Secure|Tune|Blocked)$|^Basic(Return|Deliver|GetEmpty)$`)

// methodIDs has all methods that the door's source names.
var methodIDs = sync.OnceValue(func() map[string]uint32 {
	ids, source := map[string]uint32{}, must(os.ReadFile("../../internal/amqp/wire/id.go"))
	for _, m := range regexp.MustCompile(`(\w+) +ID = (\d+)<<16 \| (\d+)`).FindAllStringSubmatch(string(source), -1) {
		ids[m[1]] = uint32(must(strconv.Atoi(m[2]))<<16 | must(strconv.Atoi(m[3])))
	}
	return ids
})

// amqpRoutes returns a route for each method.
func amqpRoutes(t testing.TB) (routes []*route) {
	t.Helper()
	for name := range inMethods {
		if methodIDs()[name] == 0 {
			t.Fatalf("the test does not find the method %s any more", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(methodIDs())) {
		routes = append(routes, &route{listener: amqpListener, method: name, versions: []int{1}, request: requestWith(name, "")})
	}
	return routes
}

// requestWith returns the ordinary request of a method, with other fields in its table.
func requestWith(name string, fields table) []byte {
	args, channel := slices.Clone(inMethods[name]), uint16(1)
	if at := slices.Index(args, any(table(""))); at >= 0 {
		args[at] = fields
	}
	switch {
	case strings.HasPrefix(name, "Connection"):
		channel = 0
	case name == "BasicPublish":
		return publishTo("", "nowhere", fields, make([]byte, 8<<10))
	}
	return methodFrame(channel, name, args...)
}

func encoded(args ...any) (b []byte) {
	for _, arg := range args {
		switch v := arg.(type) {
		case string:
			b = append(append(b, byte(len(v))), v...)
		case long:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
		case table:
			b = append(b, encoded(long(v))...)
		default:
			b = must(binary.Append(b, binary.BigEndian, v))
		}
	}
	return b
}

func amqpFrame(kind byte, channel uint16, payload []byte) []byte {
	return encoded(kind, channel, long(payload), byte(0xce))
}

func methodFrame(channel uint16, name string, args ...any) []byte {
	return amqpFrame(1, channel, append(encoded(methodIDs()[name]), encoded(args...)...))
}

// publishTo returns the frames of a mandatory message on the first channel.
func publishTo(exchange, key string, headers table, body []byte) []byte {
	frames := append(methodFrame(1, "BasicPublish", ticket, exchange, key, byte(1)),
		amqpFrame(2, 1, encoded(uint16(60), uint16(0), uint64(len(body)), uint16(1<<13), headers))...)
	for part := range slices.Chunk(body, 128<<10-8) {
		frames = append(frames, amqpFrame(3, 1, part)...)
	}
	return frames
}

// numbered returns the frames for the numbers from 0 to below n.
func numbered(n int, frames func(i int) []byte) (all []byte) {
	for i := range n {
		all = append(all, frames(i)...)
	}
	return all
}

func deep(i int) string { return fmt.Sprint("deep-", i) }

// amqpConn is a client's connection.
type amqpConn struct {
	net.Conn
	in *bufio.Reader
}

// closed is the reply code with which the door has closed a channel or a connection.
type closed struct {
	code uint16
	text string
}

func (c closed) Error() string { return fmt.Sprintf("%d %s", c.code, c.text) }

// await reads until a method has come for each name. It returns the bodies that have come meanwhile, up to the frame that completes them.
func (c amqpConn) await(names ...string) (body []byte, _ error) {
	for left, content := uint64(0), false; len(names) > 0 || content; {
		var head [7]byte
		if _, err := io.ReadFull(c.in, head[:]); err != nil {
			return nil, err
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, err := io.ReadFull(c.in, payload); err != nil {
			return nil, err
		}
		switch payload = payload[:len(payload)-1]; head[0] {
		case 1:
			id := binary.BigEndian.Uint32(payload)
			if id == methodIDs()["ConnectionClose"] || id == methodIDs()["ChannelClose"] {
				return nil, closed{binary.BigEndian.Uint16(payload[4:]), string(payload[7:][:payload[6]])}
			}
			names, content = slices.DeleteFunc(names, func(name string) bool { return methodIDs()[name] == id }), id == methodIDs()["BasicDeliver"]
		case 2:
			left = binary.BigEndian.Uint64(payload[4:])
			content = content && left > 0
		case 3:
			if left -= uint64(len(payload)); content {
				body, content = append(body, payload...), left > 0
			}
		}
	}
	return body, nil
}

// call sends frames, and is then await.
func (c amqpConn) call(frames []byte, names ...string) ([]byte, error) {
	if _, err := c.Write(frames); err != nil {
		return nil, err
	}
	return c.await(names...)
}

const amqpHeader = "AMQP\x00\x00\x09\x01"

// login opens a virtual host, and the first channel.
func (at *target) login(conn net.Conn, user, vhost string) (amqpConn, error) {
	c := amqpConn{conn, bufio.NewReader(conn)}
	_, err := c.call(slices.Concat([]byte(amqpHeader), methodFrame(0, "ConnectionStartOK", table(""), "PLAIN", long("\x00\x00"+at.Tokens[user]), "en_US"),
		requestWith("ConnectionTuneOK", ""), methodFrame(0, "ConnectionOpen", vhost, "", none), requestWith("ChannelOpen", "")), "ChannelOpenOK")
	return c, err
}

// overAMQP runs a function with a new connection.
func (at *target) overAMQP(ctx context.Context, user, vhost string, use func(amqpConn) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.Addresses[amqpListener])
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c, err := at.login(conn, user, vhost)
	if err != nil {
		return err
	}
	return use(c)
}

// askAMQP sends frames as the greedy user, and waits until the door has carried them out.
func (at *target) askAMQP(ctx context.Context, frames []byte) error {
	return at.overAMQP(ctx, greedy, "/", func(c amqpConn) error {
		_, err := c.call(append(frames, methodFrame(1, "ExchangeDeclare", ticket, "amq.direct", "", byte(1), table(""))...), "ExchangeDeclareOK")
		return err
	})
}

// fillQueues creates the greedy user's queues.
func (at *target) fillQueues(ctx context.Context) error {
	return at.askAMQP(ctx, slices.Concat(requestWith("QueueDeclare", ""), numbered(deepQueues, func(i int) []byte {
		return append(methodFrame(1, "QueueDeclare", ticket, deep(i), none, table("")), methodFrame(1, "QueueBind", ticket, deep(i), "amq.fanout", "", none, table(""))...)
	}), bytes.Repeat(publishTo("amq.fanout", "", "", make([]byte, largeBody)), 2)))
}

// soundAMQP is sound for a method. The door may refuse it for the state of the channel, but not for its form, names or permissions.
func (r *route) soundAMQP(ctx context.Context, at *target) error {
	err := at.askAMQP(ctx, slices.Clone(r.request))
	refusal, refused := errors.AsType[closed](err)
	switch {
	case inMethods[r.method] == nil && ofServers.MatchString(r.method), r.method == "ConnectionClose", refused && !slices.Contains([]uint16{403, 404, 501}, refusal.code):
		return nil
	case refused:
		return fmt.Errorf("%w; add the arguments that it needs to inMethods", err)
	}
	return err
}

// amqpReaders ask for much, and read as slowReaders or closedWindows do.
func amqpReaders(read func(context.Context, io.Reader)) func(*route) []misuse {
	return func(r *route) []misuse {
		all := []misuse{{copies: 1, body: bytes.Repeat(r.request, 100)}}
		switch r.method {
		case "BasicPublish": // each message returns
			all = append(all, misuse{copies: 10, body: bytes.Repeat(r.request, 1500)})
		case "BasicQos":
			all = append(all, misuse{copies: 2, body: bytes.Repeat(r.request, 150_000)})
		case "BasicConsume":
			all = append(all, misuse{copies: 2, body: numbered(deepQueues, func(i int) []byte { return methodFrame(1, r.method, ticket, deep(i), "", none, table("")) })})
		case "BasicGet":
			for i := range deepQueues {
				all = append(all, misuse{copies: 1, body: methodFrame(1, r.method, ticket, deep(i), none)})
			}
		}
		for i := range all {
			all[i].window, all[i].read = 1, read
		}
		return all
	}
}

// amqpSenders never finish: their login, a method, a body, or a transaction.
func amqpSenders(r *route) []misuse {
	announced := func(n int) []byte {
		return slices.Concat(r.request[:3], encoded(uint32(n)), r.request[7:len(r.request)-1])
	}
	all := []misuse{{copies: 1, body: announced(120 << 10), rest: 100 << 10, quickly: 99 << 10}}
	switch r.method {
	case "ConnectionStartOK":
		all = append(all, misuse{copies: 400, slowHead: true, body: append([]byte(amqpHeader), announced(16<<10)...), rest: 15 << 10, quickly: 14 << 10})
	case "BasicPublish":
		frames := publishTo("", "spare", "", make([]byte, largeBody))
		all = []misuse{{copies: 300, body: frames[:len(frames)-1000], rest: 999}}
	case "TxSelect":
		all = append(all, misuse{copies: 40, body: append(slices.Clone(r.request), bytes.Repeat(publishTo("", "spare", "", make([]byte, 1<<20)), 30)...)})
	}
	return all
}

// amqpTables have many fields of a few bytes each, or nest deeply. A channel also takes more memory than its frame.
func amqpTables(r *route) (all []misuse) {
	wide := table(numbered(12_000, func(i int) []byte { return encoded(strconv.FormatInt(int64(i), 36), byte('V')) }))
	list := table(encoded("CC", byte('A'), long(bytes.Repeat(encoded(byte('S'), long("")), 12_000))))
	nested := table(numbered(10_000, func(i int) []byte { return encoded("", byte('F'), uint32(6*(9_999-i))) }))
	for _, fields := range []table{wide, list, nested} {
		if request := requestWith(r.method, fields); len(request) > len(r.request) {
			all = append(all, misuse{copies: 2, body: bytes.Repeat(request, 10)})
		}
	}
	switch r.method {
	case "BasicPublish":
		all = append(all, misuse{copies: 20, body: bytes.Repeat(publishTo("perdure:full", "", wide, nil), 70)})
	case "ChannelOpen":
		all = append(all, misuse{copies: 200, body: numbered(2046, func(i int) []byte { return methodFrame(uint16(i+2), r.method, "") })})
	}
	return all
}

// amqpFullStore publishes to a store that has no room.
func amqpFullStore(r *route) []misuse {
	if r.method != "BasicPublish" {
		return nil
	}
	return []misuse{{copies: 200, body: bytes.Repeat(publishTo("perdure:full", "", "", make([]byte, 1<<20)), 6)}}
}

// amqpConsumers wait at an empty queue.
func amqpConsumers(r *route) []misuse {
	if r.method != "BasicConsume" {
		return nil
	}
	return []misuse{{copies: 4, body: bytes.Repeat(r.request, 150)}}
}

// attemptAMQP is attempt for a method. With slowHead, the body takes the place of the login.
func (l *line) attemptAMQP(ctx context.Context, left func()) error {
	conn, err := l.dial(ctx, "tcp", l.at.Addresses[amqpListener])
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer conn.Close()
	c := amqpConn{conn, bufio.NewReader(conn)}
	if !l.slowHead {
		c, err = l.at.login(conn, l.user, "/")
	}
	if left(); err != nil {
		return err
	}
	sending.Go(func() {
		if _, err := conn.Write(l.body); err == nil {
			l.advance()
			_, _ = io.Copy(conn, &trickle{ctx: ctx, line: l}) // the reader learns why it ends
		}
	})
	if l.read != nil {
		l.read(ctx, c.in)
		return nil
	}
	_, err = c.await("ConnectionCloseOK")
	return err
}

// inAMQP uses a queue of its own virtual host. Like most programs for AMQP, it repeats nothing.
func (w *worker) inAMQP(ctx context.Context) error {
	return w.at.overAMQP(ctx, bystander, "good", func(c amqpConn) error {
		_, err := c.call(slices.Concat(requestWith("ConfirmSelect", ""), methodFrame(1, "QueueDeclare", ticket, w.endpoint, none, table("")),
			methodFrame(1, "BasicConsume", ticket, w.endpoint, "", none, table(""))), "BasicConsumeOK")
		if err != nil {
			return err
		}
		for body := range w.bodies {
			got, err := c.call(publishTo("", w.endpoint, "", []byte(body)), "BasicAck", "BasicDeliver")
			if err != nil || string(got) != body {
				return cmp.Or(err, fmt.Errorf("it received %.30q, and not %.30q", got, body))
			}
			if _, err := c.Write(requestWith("BasicAck", "")); err != nil {
				return err
			}
		}
		_, err = c.call(requestWith("ConnectionClose", ""), "ConnectionCloseOK")
		return err
	})
}
