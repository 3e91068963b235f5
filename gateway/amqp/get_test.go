//go:build integration

package amqp

import (
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestGetSeesEarlierSettlements(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		ch.publish("", "work", "a", "b", "c")
		equal(t, "left", ch.call(method{ID: wire.BasicGet, Queue: "work", NoAck: true}).Messages, 2)
		ch.reject(ch.get("work").Tag, true)
		ch.has("work", "b*", "c")
	})
}

func TestGetLeavesAQuorumQueueToItsSingleActiveConsumer(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.call(method{ID: wire.QueueDeclare, Queue: "work", Durable: true, Args: args("x-queue-type", "quorum", "x-single-active-consumer", true)})
		ch.refused(method{ID: wire.BasicGet, Queue: "work"}, wire.ResourceLocked, "single active consumer")
	})
}

func TestGetWaitsUntilANewLeaderHandsOutItsMessages(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		holder, ch := nodes[0].channel().confirms(), nodes[1].channel()
		holder.queue("work")
		holder.publish("", "work", "a", "b")
		equal(t, "confirmations", holder.outcomes(1, 2), "++")
		holder.get("work")
		ch.count("work")
		nodes[0].crash()
		ch.has("work", "a*", "b*")
	})
}
