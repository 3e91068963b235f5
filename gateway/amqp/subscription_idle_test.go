//go:build integration

package amqp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/internal/testnet"
)

// This test measures its process, so it runs beside no other.
func TestIdleConsumerKeepsOneGoroutine(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		const consumers, mostBytes = 400, 25 << 10
		ch := startShop(t, "").channel()
		ch.queue("idle")
		ch.qos(1, false)
		ch.consume("idle")
		measure := func() (goroutines, bytes int) {
			time.Sleep(4 * time.Second)
			runtime.GC()
			runtime.GC() // a sync.Pool keeps its items for two cycles
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return runtime.NumGoroutine(), int(m.HeapAlloc)
		}
		firstGoroutines, firstBytes := measure()
		for range consumers {
			ch.consume("idle")
		}
		for _, when := range []string{"at first", "after a message"} {
			goroutines, bytes := measure()
			goroutines, bytes = goroutines-firstGoroutines, (bytes-firstBytes)/consumers
			t.Logf("%s: %d goroutines, and %d bytes of heap for each consumer", when, goroutines, bytes)
			if goroutines > consumers+40 || bytes > mostBytes {
				t.Errorf("%s, %d idle consumers take too much", when, consumers)
			}
			for range consumers { // each one takes one
				ch.publish("", "idle", "m")
				ch.receive("m")
			}
			ch.ackAll()
		}
		ch.close()
	})
}

// Messages and cancellations meet consumers in each phase of a rest, at the leader and behind a relay.
func TestRestingConsumersWake(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const queues = 2 * idle.LeastShares
		ch := nodes[0].channel()
		ch.qos(1, false)
		var tags [queues]string
		for i := range tags {
			ch.queue(fmt.Sprint(i))
			tags[i] = ch.consume(fmt.Sprint(i))
		}
		for leader := range 2 {
			lead(nodes, leader)
			for step := range 24 {
				time.Sleep(time.Duration(rand.N(5)) * 250 * time.Millisecond)
				i := rand.N(queues)
				ch.publish("", fmt.Sprint(i), fmt.Sprint(step))
				ch.ack(ch.receive(fmt.Sprint(step)).Tag)
				if i := rand.N(3 * queues); i < queues {
					ch.call(method{ID: wire.BasicCancel, Consumer: tags[i]})
					tags[i] = ch.consume(fmt.Sprint(i))
				}
			}
		}
		time.Sleep(4 * time.Second)
		nodes[2].channel().call(method{ID: wire.QueueDelete, Queue: "0"})
		equal(t, "the cancelled consumer", ch.expect(wire.BasicCancel).Consumer, tags[0])
	})
}

// idlers are idle subscriptions of the Go client on the host "idler".
type idlers []*client.Subscription

func startIdlers(n *node, count int, options ...client.Option) (all idlers) {
	ctx := n.T.Context()
	c := must(client.Connect(ctx, n.ClientAddr(), append(options, client.WithDialer(n.Network().Host("idler").Dial))...))
	n.T.Cleanup(func() { closeNow(c) })
	for range count {
		all = append(all, must(c.Subscribe(ctx, "orders", client.Durable("kitchen"), client.Prefetch(1))))
	}
	time.Sleep(3 * time.Second)
	return all
}

func (all idlers) active() (n int) {
	for _, s := range all {
		if s.Active() {
			n++
		}
	}
	return n
}

// trafficIn waits, and returns the bytes of the idlers in that time.
func trafficIn(n *node, d time.Duration) int64 {
	before := n.Network().Bytes(testnet.Around("idler"))
	time.Sleep(d)
	return n.Network().Bytes(testnet.Around("idler")) - before
}

func kitchenHas(ctx context.Context, c *client.Client) int {
	return int(must(c.Admin().Durable(ctx, "orders", "kitchen")).Subscribers)
}

func TestIdleSubscriptionsShareHeartbeats(t *testing.T) {
	for name, proxy := range map[string]client.Option{"direct": client.WithProxy(client.ProxyNever), "relayed": client.WithProxy(client.ProxyAlways)} {
		t.Run(name, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				const count = 50
				lead(nodes, 1)
				n, admin := nodes[0], nodes[1].Connect()
				all := startIdlers(n, count, proxy)
				if bytes := trafficIn(n, 10*time.Second); bytes > 2000 { // own heartbeats would take 24,000
					t.Errorf("%d bytes in ten seconds", bytes)
				}
				n.Network().Set(testnet.Around("idler"), testnet.Link{Silent: true})
				time.Sleep(3900 * time.Millisecond)
				equal(t, "streams of the client before client_timeout", all.active(), count)
				equal(t, "streams of the leader before client_timeout", kitchenHas(t.Context(), admin), count)
				time.Sleep(1150 * time.Millisecond)
				equal(t, "streams of the client after client_timeout", all.active(), 0)
				equal(t, "streams of the leader after client_timeout", kitchenHas(t.Context(), admin), 0)
				n.Network().Heal()
				eventually(t, "all return", func() bool { return all.active() == count })
			})
		})
	}
}

// One subscription asks who leads, and all follow before client_timeout.
func TestIdleSubscriptionsLeaveASilentLeader(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const count = 2 * idle.RampWidth
		lead(nodes, 1)
		n, admin := nodes[0], nodes[0].Connect()
		startIdlers(n, count)
		n.Network().Set(testnet.OneWay("s2", "idler"), testnet.Link{Silent: true})
		began := time.Now()
		lead(nodes, 0)
		time.Sleep(3500*time.Millisecond - time.Since(began))
		equal(t, "streams of the next leader", kitchenHas(t.Context(), admin), count)
		n.Network().Heal()
	})
}

func TestIdleSubscriptionsSearchAFewAtATime(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const count = 4 * idle.RampWidth
		lead(nodes, 0)
		n := nodes[0]
		all := startIdlers(n, count)
		n.Network().Set(testnet.Around("idler"), testnet.Link{Latency: 50 * time.Millisecond})
		moved := make(chan struct{})
		go func() {
			defer close(moved)
			lead(nodes, 1)
		}()
		most, least, before := 0, count, count
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			now := all.active()
			most, least, before = max(most, now-before), min(least, now), now
		}
		<-moved
		if least > count/2 || most > idle.RampWidth || before != count {
			t.Errorf("the streams fell to %d, rose by up to %d in half a round trip, and are %d now", least, most, before)
		}
	})
}
