//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/meter"
)

const fanQueues = 40

// onFanout runs a test with a small store, whose exchange amq.fanout has fanQueues. The first share has room for the copies of four messages.
func onFanout(t *testing.T, test func(*testing.T, *node, testChannel)) {
	t.Helper()
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, 1, nil)[0]
		n.gateway.copyQuota.most = 8 * copyCost(fanQueues)
		n.Apply(shop(1, ", byte_limit: 1MiB}, {name: second, cluster: main"))
		eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		test(t, n, n.channel().fan())
		eventually(t, "the room is empty", func() bool { return n.copies() == 0 })
	})
}

func (ch testChannel) fan() testChannel {
	for i := range fanQueues {
		ch.queue(fmt.Sprint("q", i))
		ch.bind(fmt.Sprint("q", i), "amq.fanout", "")
	}
	return ch
}

// copies returns how many messages have their copies.
func (n *node) copies() int64 {
	r := &n.gateway.copyQuota
	r.mu.Lock()
	defer r.mu.Unlock()
	return (r.mu.used + copyCost(fanQueues) - 1) / copyCost(fanQueues)
}

// fillUp leaves no room in the store, not even for a small message.
func (n *node) fillUp() {
	for _, size := range []int{100 << 10, 4 << 10, 100} {
		ch := n.channel()
		ch.queue("filling")
		ch.publish("", "filling", slices.Repeat([]string{strings.Repeat("x", size)}, min(60, 1200<<10/size))...)
		time.Sleep(time.Second)
	}
}

func TestCopiesWaitForMemory(t *testing.T) {
	for _, confirms := range []bool{false, true} {
		t.Run(fmt.Sprint("confirms=", confirms), func(t *testing.T) {
			onFanout(t, func(t *testing.T, n *node, worker testChannel) {
				worker.queue("jobs")
				worker.publish("", "jobs", "job")
				job := worker.get("jobs")
				n.fillUp()
				var publishers []testChannel
				for i := range 5 {
					ch := n.channel()
					ch.call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true}) // that does not make it a worker
					if confirms {
						ch.confirms()
					}
					ch.publish("amq.fanout", "", fmt.Sprint(i, "a"), fmt.Sprint(i, "b"), fmt.Sprint(i, "c"))
					ch.on(0).expect(wire.ConnectionBlocked)
					publishers = append(publishers, ch)
				}
				equal(t, "messages with copies", n.copies(), 4)

				other := n.channel(hello{vhost: "second"}).fan()
				other.publish("amq.fanout", "", "1", "2", "3")
				other.has("q0", "1", "2", "3")
				worker.publish("amq.fanout", "", "result")
				worker.ack(job.Tag)
				worker.has("q0", "result")

				before := len(n.gateway.connections())
				_ = publishers[4].Close() // it is open
				eventually(t, "a connection that waits can end", func() bool { return len(n.gateway.connections()) < before })
				worker.call(method{ID: wire.QueueDelete, Queue: "filling"})
				worker.consume("q0")
				var got [4]string
				for range 12 {
					body := worker.next().body
					got[body[0]-'0'] += body[1:]
				}
				equal(t, "the order of each publisher", got, [4]string{"abc", "abc", "abc", "abc"})
			})
		})
	}
}

func TestWaitingChannelBecomesAWorker(t *testing.T) {
	onFanout(t, func(_ *testing.T, n *node, ch testChannel) {
		ch.queue("jobs")
		ch.publish("", "jobs", "job")
		job := ch.get("jobs")
		n.fillUp()
		n.channel().publish("amq.fanout", "", make([]string, 10)...)
		worker := n.channel()
		worker.consume("jobs")
		worker.publish("amq.fanout", "", "result")
		worker.on(0).expect(wire.ConnectionBlocked)
		ch.reject(job.Tag, true)
		worker.ack(worker.next().Tag)
		worker.has("q0", "result")
		ch.call(method{ID: wire.QueueDelete, Queue: "filling"})
	})
}

// The gateway has read all these messages before it has routed the first one, so no later frame asks the meter.
func TestCopiesOfATransactionCount(t *testing.T) {
	onFanout(t, func(t *testing.T, n *node, ch testChannel) {
		ch.call(method{ID: wire.TxSelect})
		ch.publish("amq.fanout", "", make([]string, 12)...)
		eventually(t, "the meter counts the copies", func() bool { return n.counted(meter.Works) >= 10*copyCost(fanQueues) })
		giveBack := n.takeAllMemory()
		ch.publish("amq.fanout", "", "")
		ch.on(0).expect(wire.ConnectionBlocked)
		time.Sleep(5 * time.Second) // the client waits for the server, and so does not stall
		giveBack()
		ch.publish("amq.fanout", "", make([]string, 99)...)
		ch.call(method{ID: wire.TxCommit})
		equal(t, "messages", ch.count("q0"), 112)
		n.holdsNothing()
	})
}

func TestClientThatDoesNotReadLosesItsCopies(t *testing.T) {
	onFanout(t, func(t *testing.T, n *node, ch testChannel) {
		var writing sync.WaitGroup
		defer writing.Wait()
		n.fillUp()
		deaf := n.channel().confirms()
		defer deaf.Close()
		second := deaf.channel()
		deaf.publish("amq.fanout", "", make([]string, 20)...)
		returned := second.frames(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, strings.Repeat("a", 100<<10))
		writing.Go(func() { deaf.write(slices.Repeat(returned, 100)) })
		time.Sleep(time.Second)
		ch.call(method{ID: wire.QueueDelete, Queue: "filling"})
		time.Sleep(2 * writeTimeout)
		equal(t, "messages with copies, while no other client waits", n.copies(), 4)
		ch.confirms().publish("amq.fanout", "", "next")
		equal(t, "the confirmation", ch.outcomes(1, 1), "+")
	})
}

func TestFirstPublishIsToldThatItWaits(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		defer n.takeAllMemory()()
		ch.announce(1 << 20)
		ch.on(0).expect(wire.ConnectionBlocked)
	})
}

// takeAllMemory fills the meter's room for bodies. The gateway must have a connection.
func (n *node) takeAllMemory() (giveBack func()) {
	a := &n.gateway.connections()[0].inputMemory
	halves := []*meter.Request{must(a.begin(meter.Works)), must(a.begin(meter.Works))}
	each(halves, func(r *meter.Request) { r.Count(meter.MostBytes) })
	return func() { each(halves, (*meter.Request).Close) }
}
