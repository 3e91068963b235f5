//go:build integration

package amqp

import (
	"sync/atomic"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestConsumersCountWhileMemoryIsShort(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		var short atomic.Bool
		short.Store(true)
		n.gateway.subscriptions.short = func() (bool, uint64) { return short.Load(), 2 * subscriptionBytes * subscriptionsShare }
		ch, late := n.channel(), n.channel()
		ch.queue("idle")
		ch.queue("work")
		late.refused(method{ID: wire.BasicConsume, Queue: "perdure:orders/missing"}, wire.NotFound, "")
		ch.consume("idle")
		ch.consume("idle")
		late.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "its 2 consumers")

		ch.publish("", "work", "1", "2")
		ch.qos(1, false)
		ch.consume("work")
		ch.receive("1")
		late.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "its 3 consumers")

		short.Store(false)
		late.call(method{ID: wire.BasicCancel, Consumer: late.consume("idle")})
		ch.close()
		eventually(t, "no consumer counts", func() bool { return n.gateway.subscriptions.open.Load() == 0 })
	})
}
