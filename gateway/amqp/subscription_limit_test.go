//go:build integration

package amqp

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestConsumersCountWhileMemoryIsShort(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		var short atomic.Bool
		short.Store(true)
		n.gateway.subscriptions.short = func() (bool, uint64) { return short.Load(), 2 * (subscriptionBytes + clientBytes) * subscriptionsShare }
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

func TestOnlyTheFirstConsumerOfADurableIsExempt(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const name = "perdure:orders/kitchen"
		all := &n.gateway.subscriptions
		var short atomic.Bool
		all.short = func() (bool, uint64) { return short.Load(), subscriptionBytes }
		first, late := n.channel(), n.channel()
		short.Store(true)
		first.consume(name)
		late.refused(method{ID: wire.BasicConsume, Queue: name}, wire.PreconditionFailed, "its 1 consumers")
		if clients := all.clients.Load(); clients != 1 {
			t.Errorf("%d connections have a client, but only one consumes", clients)
		}
		first.close()
		eventually(t, "no consumer counts", func() bool { return all.open.Load() == 0 })
		late.consume(name)
	})
}

func TestConnectionsCountWhileMemoryIsShort(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		var short atomic.Bool
		short.Store(true)
		n.gateway.subscriptions.short = func() (bool, uint64) { return short.Load(), 2 * connectionBytes * subscriptionsShare }
		n.connect()
		n.connect()
		n.dial().refusedLogin(hello{}, wire.ResourceError, "its 2 connections")
		short.Store(false)
		n.connect()
	})
}

func TestConsumersWithoutAPrefetchShareABudget(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const budget, backlog = 300, 2000
		all := &n.gateway.subscriptions
		all.short = func() (bool, uint64) { return false, budget * heldBytes * heldShare }
		first, late := n.channel(), n.channel()
		first.queue("large")
		first.queue("small")
		first.publish("", "large", slices.Repeat([]string{"job"}, backlog)...)
		first.publish("", "small", "other")
		first.count("small")
		first.consume("large")
		first.receive(slices.Repeat([]string{"job"}, budget)...)
		time.Sleep(time.Second)
		synctest.Wait()
		if held := all.held.Load(); held > budget+deliveriesAtOnce {
			t.Errorf("one consumer holds %d deliveries", held)
		}
		late.consume("small")
		late.receive("other")
		for range backlog - budget {
			first.send(method{ID: wire.BasicAck, Tag: first.next().Tag, Multiple: true})
		}
		first.close()
		late.close()
		eventually(t, "no delivery counts", func() bool { return all.held.Load() == 0 && all.holders.Load() == 0 })
	})
}
