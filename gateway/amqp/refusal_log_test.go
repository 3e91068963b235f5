//go:build integration

package amqp

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// The gateway never ignores what changes delivery.
func TestRefusalsNameTheFeature(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		declare := func(pairs ...any) method {
			return method{ID: wire.QueueDeclare, Queue: "new", Durable: true, Args: args(pairs...)}
		}
		consume := func(pairs ...any) method { return method{ID: wire.BasicConsume, Queue: "work", Args: args(pairs...)} }
		for says, m := range map[string]method{
			"reject-publish-dlx": declare("x-overflow", "reject-publish-dlx"), "stream": declare("x-queue-type", "stream"),
			"x-max-priority": declare("x-max-priority", 256), "x-priority": consume("x-priority", 5), "x-stream-offset": consume("x-stream-offset", "first"),
			"x-delayed-type": {ID: wire.ExchangeDeclare, Exchange: "new", Type: "x-delayed-message"},
			"x-random":       {ID: wire.ExchangeDeclare, Exchange: "new", Type: "x-random"},
		} {
			ch.refused(m, wire.PreconditionFailed, says)
		}
		equal(t, "a refused queue exists", ch.exists("new"), false)
		equal(t, "consumers", ch.queue("work", "x-unknown", 1).Consumers, 0)
		for says, m := range map[string]method{
			"active=false": {ID: wire.ChannelFlow}, "prefetch_size": {ID: wire.BasicQos, PrefetchSize: 1}, "requeue=false": {ID: wire.BasicRecover},
		} {
			n.channel().refused(m, wire.NotImplemented, says)
		}
		ch.publishWith(method{Key: "work", Immediate: true}, wire.Properties{}, "refused")
		ch.closedWith(wire.NotImplemented, "immediate=true")
		n.channel().has("work")
		n.awaitDurables(1)
	})
}

func rawFrame(kind byte, channel uint16, payload string) []byte {
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16([]byte{kind}, channel), uint32(len(payload)))
	return append(append(head, payload...), wire.FrameEnd)
}

// Each bad frame comes directly behind good publishes. The gateway stores those, and gives back the message that the connection holds.
func TestBadFrameLosesNoMessage(t *testing.T) {
	encode := func(channel uint16, m method) []byte { return wire.AppendMethod(nil, channel, &m) }
	begin := encode(1, method{ID: wire.BasicPublish, Key: "work"})
	header := func(size byte, properties string) []byte {
		return slices.Concat(begin, rawFrame(wire.FrameHeader, 1, "\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00"+string(size)+properties))
	}
	deep := args()
	for range wire.MaxDepth {
		deep = args("k", deep)
	}
	onOne(t, func(t *testing.T, n *node) {
		bystander := n.channel()
		bystander.queue("work")
		for _, c := range []struct {
			frames []byte
			code   wire.Code
			says   string
		}{
			{rawFrame(9, 1, ""), wire.FrameError, "unknown frame type"},
			{[]byte("\x01\x00\x01\xff\xff\xff\xff"), wire.FrameError, "frame_too_large"},
			{append(begin[:len(begin)-1:len(begin)-1], 0), wire.FrameError, "0xce"},
			{rawFrame(wire.FrameMethod, 1, "\x00\x3c\x00\x28\x00"), wire.FrameError, "cannot decode basic.publish"},
			{rawFrame(wire.FrameMethod, 1, "\x00\x3c\x00\x63"), wire.CommandInvalid, "unknown method"},
			{encode(1, method{ID: wire.BasicDeliver}), wire.CommandInvalid, "basic.deliver"},
			{encode(1, method{ID: wire.QueueDeclare, Args: deep}), wire.FrameError, "too deep"},
			{encode(2, method{ID: wire.TxSelect}), wire.ChannelError, "channel.open"},
			{encode(1, method{ID: wire.ChannelOpen}), wire.ChannelError, "second"},
			{rawFrame(wire.FrameHeartbeat, 1, ""), wire.UnexpectedFrame, "channel 1"},
			{rawFrame(wire.FrameBody, 1, "x"), wire.UnexpectedFrame, "expected method"},
			{slices.Concat(begin, begin), wire.UnexpectedFrame, "expected content header"},
			{slices.Concat(header(2, "\x00\x00"), rawFrame(wire.FrameBody, 1, "x"), begin), wire.UnexpectedFrame, "expected content body"},
			{slices.Concat(header(2, "\x00\x00"), rawFrame(wire.FrameBody, 1, "xyz")), wire.FrameError, "leaves room for 2"},
			{header(0, "\x20\x00\xff\xff\xff\xff"), wire.FrameError, "properties"},
		} {
			ch := n.channel().confirms()
			ch.publish("", "work", "held", "confirmed")
			equal(t, "confirmations", ch.outcomes(1, 2), "++")
			ch.get("work")
			ch.write(slices.Concat(ch.frames(method{Key: "work"}, wire.Properties{}, "last"), c.frames))
			ch.closedWith(c.code, c.says)
			bystander.has("work", "held*", "confirmed", "last")
		}
	})
}

func TestRefusedPublishClosesOnlyItsChannel(t *testing.T) {
	onOneWith(t, ", max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		for _, c := range []struct {
			m    method
			p    wire.Properties
			size int
			code wire.Code
			says string
		}{
			{m: method{Exchange: "none"}, code: wire.NotFound, says: "no exchange 'none'"},
			{size: 200 << 10, code: wire.PreconditionFailed, says: "larger than configured max size 16384"},
			{p: wire.Properties{Present: wire.HasUserID, UserID: "other"}, code: wire.PreconditionFailed, says: "user_id"},
			{p: wire.Properties{Present: wire.HasExpiration, Expiration: "soon"}, code: wire.PreconditionFailed, says: "expiration"},
			{p: wire.Properties{Present: wire.HasHeaders, Headers: args("CC", "k")}, code: wire.PreconditionFailed, says: "CC"},
		} {
			c.m.Key = "work"
			good := func(body string) []byte { return ch.frames(method{Key: "work"}, wire.Properties{}, body) }
			ch.confirms().write(slices.Concat(good("before"), ch.frames(c.m, c.p, string(make([]byte, c.size))), good("after")))
			equal(t, "confirmation", ch.outcomes(1, 1), "+")
			ch.closedWith(c.code, c.says)
			ch.has("work", "before")
		}
	})
}
