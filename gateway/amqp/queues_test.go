//go:build integration

package amqp

import (
	"fmt"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// publishPriorities publishes messages whose bodies are their priorities.
func (ch testChannel) publishPriorities(queue string, priorities ...uint8) {
	for _, p := range priorities {
		ch.publishWith(method{Key: queue}, wire.Properties{Present: wire.HasPriority, Priority: p}, fmt.Sprint(p))
	}
}

func TestQuorumQueueKeepsTheDefaultsOfItsCreation(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		declare := func(name string, pairs ...any) {
			ch.call(method{ID: wire.QueueDeclare, Queue: name, Durable: true, Args: args(append(pairs, "x-queue-type", "quorum")...)})
		}
		declare("new", "x-dead-letter-exchange", "amq.fanout")
		declare("unlimited", "x-dead-letter-exchange", "amq.fanout", "x-delivery-limit", -1)
		declare("no letters")
		n.Apply(shop(1, ", quorum_defaults: none"))
		declare("new", "x-dead-letter-exchange", "amq.fanout")
		declare("old", "x-dead-letter-exchange", "amq.fanout", "x-perdure-rabbitmq-defaults", true)
		ch.queue("dead")
		ch.bind("dead", "amq.fanout", "")

		ch.publishPriorities("new", 0, 4, 5, 9)
		ch.has("new", "5", "9", "0", "4")
		ch.publishPriorities("old", 0, 9)
		ch.has("old", "0", "9")

		for queue, deliveries := range map[string]int{"new": 21, "unlimited": 25, "no letters": 25, "old": 25} {
			ch.publish("", queue, queue)
			for range deliveries {
				r := ch.get(queue)
				equal(t, "the answer of "+queue, r.ID, wire.BasicGetOK)
				ch.reject(r.Tag, true)
			}
		}
		ch.consume("dead")
		ch.receive("new")
		ch.quiet()
	})
}

func TestHighPrioritiesKeepTheirOrder(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		ch.queue("q", "x-max-priority", 255, "x-queue-leader-locator", "least-leaders")
		ch.publishPriorities("q", 31, 32, 0, 254, 33, 255)
		ch.has("q", "255", "254", "33", "32", "31", "0")
	})
}

func TestLengthLimitCountsOnlyWaitingMessages(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch, worker := nodes[0].channel(), nodes[1].channel()
		ch.queue("q", "x-max-length", 2)
		worker.qos(1, false)
		worker.consume("q")
		ch.publish("", "q", "held")
		held := worker.receive("held")
		ch.publish("", "q", "a", "b", "c")
		equal(t, "waiting messages", ch.count("q"), 2)
		ch.has("q", "b", "c")
		worker.reject(held.Tag, true)
		equal(t, "redelivered", worker.next().Redelivered, true)
	})
}

func TestEachConsumerOfKombuHasItsPrefetch(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel(hello{properties: args("product", "py-amqp")})
		ch.qos(1, false)
		for _, queue := range []string{"a", "b"} {
			ch.queue(queue)
			ch.publish("", queue, "m", "m", "m")
			ch.consume(queue)
			ch.receive("m")
		}
		ch.quiet()
		ch.qos(2, false)
		ch.receive("m", "m")
		ch.quiet()
		equal(t, "waiting messages", ch.count("a"), 1)
		ch.qos(0, false)
		ch.receive("m", "m")
	})
}

func TestVirtualHostOfEarlierReleaseNeedsTheKey(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		c := n.keeper()
		m := must(c.Map(t.Context(), "amqp-topology", "topology"))
		must(c.Tx().Put(m, "head", []byte("old-1")).Commit(t.Context())) // all that release 0.4.0 leaves after its last queue
		ch := n.channel()
		for i, keys := range []string{"", ", quorum_defaults: rabbitmq"} {
			n.Apply(shop(1, keys))
			queue := fmt.Sprint("q", i)
			ch.call(method{ID: wire.QueueDeclare, Queue: queue, Durable: true, Args: args("x-queue-type", "quorum")})
			ch.publishPriorities(queue, 0, 9)
			ch.has(queue, [][]string{{"0", "9"}, {"9", "0"}}[i]...)
		}
	})
}
