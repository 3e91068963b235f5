//go:build integration

package amqp

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

const (
	// roundTrip is the time between two servers and back. All hops of a step's clients take less than half of it.
	roundTrip = 60 * time.Millisecond
	// timedSteps is how often a step runs. The median leaves out the first ones, and those that meet work in the background.
	timedSteps = 9
)

// roundTrips has how many round trips between servers a client waits for in one step. prepare gets a channel and an empty queue.
var roundTrips = []struct {
	name             string
	leader, follower int
	prepare          func(n *node, ch testChannel, queue string) (step func())
}{
	{"lone", 1, 2, confirmedPublishStep},
	{"tx", 1, 2, transactionStep},
	{"rpc-direct", 2, 4, directReplyStep},
	{"declare", 2, 4, declareAndPublishStep},
	{"connection", 2, 4, connectionStep},
	{"get", 0, 1, getAndAckStep},
	{"get-empty", 1, 2, func(_ *node, ch testChannel, queue string) func() { return func() { ch.has(queue) } }},
	{"declare-only", 1, 2, func(_ *node, ch testChannel, queue string) func() { return func() { ch.queue(queue) } }},
	{"passive", 1, 2, func(_ *node, ch testChannel, queue string) func() { return func() { ch.count(queue) } }},
}

func TestRoundTrips(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		betweenServers := func(from, to string) bool { return from != "test" && to != "test" && from != to }
		nodes[0].Network().Set(betweenServers, testnet.Link{Latency: roundTrip / 2})
		for _, row := range roundTrips {
			for i, want := range []int{row.leader, row.follower} {
				ch, name := nodes[i].channel(), row.name+[]string{" at the leader", " at a follower"}[i]
				ch.queue(name)
				times := timeSteps(row.prepare(nodes[i], ch, name))
				if got := int(times[timedSteps/2] / roundTrip); got != want {
					t.Errorf("%s takes %d round trips of %v, want %d; the steps took %v", name, got, roundTrip, want, times)
				}
				ch.close()
			}
		}
	})
}

// timeSteps returns the virtual times of a step, in ascending order.
func timeSteps(step func()) (times []time.Duration) {
	for range timedSteps {
		began := time.Now()
		step()
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times
}

func confirmedPublishStep(_ *node, ch testChannel, queue string) func() {
	ch.confirms()
	return func() {
		ch.publish("", queue, "m")
		ch.expect(wire.BasicAck)
	}
}

func transactionStep(_ *node, ch testChannel, queue string) func() {
	ch.call(method{ID: wire.TxSelect})
	return func() {
		ch.publish("", queue, "m")
		ch.call(method{ID: wire.TxCommit})
	}
}

func directReplyStep(_ *node, ch testChannel, queue string) func() {
	worker := ch.channel()
	worker.consume(queue)
	ch.call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true})
	return func() {
		ch.publishWith(method{Key: queue}, wire.Properties{Present: wire.HasReplyTo, ReplyTo: replyTo}, "question")
		question := worker.receive("question")
		worker.ack(question.Tag)
		worker.publish("", question.props.ReplyTo, "answer")
		ch.receive("answer")
	}
}

func declareAndPublishStep(_ *node, ch testChannel, queue string) func() {
	return func() {
		ch.queue(queue)
		ch.publish("", queue, "m")
	}
}

func connectionStep(n *node, _ testChannel, queue string) func() {
	return func() {
		ch := n.channel()
		ch.queue(queue)
		ch.publish("", queue, "m")
		ch.call(method{ID: wire.ChannelClose})
		ch.close()
	}
}

func getAndAckStep(_ *node, ch testChannel, queue string) func() {
	ch.publish("", queue, numbers(0, timedSteps)...)
	return func() { ch.ack(ch.get(queue).Tag) }
}

// A publish does not wait for the commit of another connection of its login.
func TestPublishersOfOneLoginOverlap(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		betweenServers := func(from, to string) bool { return from != "test" && to != "test" && from != to }
		nodes[0].Network().Set(betweenServers, testnet.Link{Latency: roundTrip / 2})
		var steps []func()
		for _, queue := range []string{"first", "second"} {
			ch := nodes[0].channel()
			ch.queue(queue)
			steps = append(steps, confirmedPublishStep(nodes[0], ch, queue))
		}
		times := timeSteps(func() {
			var first sync.WaitGroup
			first.Go(steps[0])
			time.Sleep(roundTrip / 4)
			steps[1]()
			first.Wait()
		})
		if got := times[timedSteps/2] / roundTrip; got != 1 {
			t.Errorf("two publishes that overlap take %d round trips of %v; the steps took %v", got, roundTrip, times)
		}
	})
}
