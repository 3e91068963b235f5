package amqp

import (
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

func TestTemporaryQueueWaitsForTheEndOfAWindow(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		for _, m := range []method{
			{ID: wire.QueueDeclare, Exclusive: true},
			{ID: wire.QueueDeclare, Queue: "control", AutoDelete: true},
			{ID: wire.BasicConsume, Queue: replyTo, NoAck: true},
		} {
			ch := n.channel()
			n.setReadOnly(true)
			ch.send(m)
			ch.listen(5 * time.Second)
			ch.quiet()
			n.setReadOnly(false)
			ch.expect(m.ID + 1)
		}
	})
}

// A refusal would close only the channel, and the program would not try again.
func TestStopEndsTheWaitForAWindow(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		n.setReadOnly(true)
		ch.send(method{ID: wire.QueueDeclare, Exclusive: true})
		ch.quiet()
		equal(t, "stopping", n.Close(t.Context()), nil)
		equal(t, "the code", ch.on(0).expect(wire.ConnectionClose).Code, wire.ConnectionForced)
		equal(t, "errors of channels", n.door.counts.channelErrors.Load(), 0)
	})
}
