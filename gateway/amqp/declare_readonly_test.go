//go:build integration

package amqp

import (
	"testing"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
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
			ch.on(0).expect(wire.ConnectionBlocked)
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
		equal(t, "errors of channels", n.gateway.counts.channelErrors.Load(), 0)
	})
}

func TestWaitingDeclarationIsVisibleAndWritesNothing(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin, topology := n.channel(), admin.New(n.Connect()), n.gateway.virtualHost("/").Topology
		ch.queue("q")
		n.setReadOnly(true)
		before := must(admin.Store(t.Context(), topology)).LastID
		ch.send(method{ID: wire.QueueDeclare, Exclusive: true})
		ch.on(0).expect(wire.ConnectionBlocked)
		equal(t, "the last record of the topology", must(admin.Store(t.Context(), topology)).LastID, before)
	})
}

func TestCloseGetsTheRefusalOfAWaitingDeclaration(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		channel, connection := n.channel(), n.channel()
		n.setReadOnly(true)
		for _, ch := range []testChannel{channel, connection} {
			ch.send(method{ID: wire.QueueDeclare, Queue: "result", NoWait: true, AutoDelete: true})
			ch.publish("", "result", "a")
		}
		channel.send(method{ID: wire.ChannelClose})
		connection.on(0).send(method{ID: wire.ConnectionClose})
		equal(t, "the channel's code", channel.expect(wire.ChannelClose).Code, wire.PreconditionFailed)
		equal(t, "the connection's code", connection.expect(wire.ChannelClose).Code, wire.PreconditionFailed)
		channel.expect(wire.ChannelCloseOK)
		connection.on(0).expect(wire.ConnectionCloseOK)
		equal(t, "given up", n.gateway.counts.givenUp.Load(), 2)
	})
}
