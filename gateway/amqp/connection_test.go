//go:build integration

package amqp

import (
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestOneMessage(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		ch.exchange("events", "topic")
		ch.bind("work", "events", "order.*")
		ch.publish("events", "order.new", "a", "b", "c")
		equal(t, "confirmations", ch.outcomes(1, 3), "+++")
		ch.reject(ch.get("work").Tag, true)
		ch.qos(1, false)
		tag := ch.consume("work")
		ch.ack(ch.receive("a*").Tag)
		ch.receive("b")
		ch.quiet()
		ch.call(method{ID: wire.BasicCancel, Consumer: tag})
		ch.ackAll()
		equal(t, "messages", ch.count("work"), 1)
		ch.has("work", "c")
		ch.refused(method{ID: wire.BasicGet, Queue: "other"}, wire.NotFound, "no queue 'other' in vhost '/'")
		ch.close()
	})
}
