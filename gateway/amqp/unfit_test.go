//go:build integration

package amqp

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

func TestServerWithoutItsLeaderSendsClientsAway(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		idle, healthy := nodes[1].connect(), nodes[2].channel()
		nodes[0].Network().Set(testnet.Between("s1", "s2"), testnet.Link{Silent: true})
		time.Sleep(13 * time.Second)
		idle.closedWith(wire.ConnectionForced, "cut off from the leader s1")
		equal(t, "the answer to a login", nodes[1].dial().login(hello{}).Code, wire.ConnectionForced)
		healthy.queue("a")
		lead(nodes, 2)
		time.Sleep(time.Second)
		nodes[1].channel().queue("b")
	})
}

// The gateway closes the connections, but loses nothing that it has read, and deletes no durable queue.
func TestLostMajorityLosesNoMessage(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		publisher, consumer := nodes[0].channel(), nodes[0].channel()
		publisher.queue("tasks")
		consumer.call(method{ID: wire.QueueDeclare, Queue: "kept", Durable: true, AutoDelete: true})
		consumer.consume("kept")
		publisher.publish("", "kept", "held")
		consumer.receive("held")
		separate := func() {
			nodes[0].isolate(testnet.Link{Cut: true})
			nodes[1].isolate(testnet.Link{Cut: true})
		}
		separate()
		time.Sleep(2 * time.Second)
		nodes[0].Network().Heal()
		time.Sleep(6 * time.Second)
		publisher.queue("tasks") // a short loss closes nothing

		separate()
		publisher.publish("", "tasks", "unconfirmed")
		time.Sleep(3 * orphanTime)
		consumer.testConn.closedWith(wire.ConnectionForced, "cut off from s2, s3")
		nodes[0].Network().Heal()
		time.Sleep(15 * time.Second)
		equal(t, "connections", len(nodes[0].gateway.connections()), 0)
		ch := nodes[0].channel()
		equal(t, "the task", ch.get("tasks").body, "unconfirmed")
		ch.has("kept", "held*")
	})
}

// The gateway has stopped reading, and the client has asked for no heartbeats.
func TestDeadClientBehindBlockedPublishes(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startShop(t, ", byte_limit: 1MiB, max_message_size: 512KiB")
		other, ch := n.channel(), n.channel()
		ch.queue("work")
		ch.queue("full")
		ch.publish("", "work", "held")
		ch.get("work")
		go ch.publish("", "full", slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 80)...)
		time.Sleep(4 * time.Second)
		_ = ch.Close()
		time.Sleep(3*probeEvery + 2*orphanTime)
		other.has("work", "held*")
	})
}

// A client that was sent away repeats its method elsewhere, and continues. The first attempt must not follow when the network returns.
func TestMethodsOfAClientThatWasSentAway(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		there := nodes[0].channel().confirms()
		there.queue("q")
		there.bind("q", "amq.direct", "k")
		unbind := method{ID: wire.QueueUnbind, Queue: "q", Exchange: "amq.direct", Key: "k"}
		here := []testChannel{nodes[1].channel(), nodes[1].channel(), nodes[1].channel()}
		here[0].count("q")
		nodes[1].isolate(testnet.Link{Cut: true})
		for i, m := range []method{{ID: wire.QueuePurge, Queue: "q"}, {ID: wire.QueueDelete, Queue: "q"}, unbind} {
			here[i].send(m)
		}
		time.Sleep(8 * time.Second)
		there.call(unbind)
		there.bind("q", "amq.direct", "k")
		there.publish("amq.direct", "k", "during")
		equal(t, "confirmation", there.outcomes(1, 1), "+")
		nodes[1].Network().Heal()
		eventually(t, "the connections have ended", func() bool { return len(nodes[1].gateway.connections()) == 0 })
		there.publish("amq.direct", "k", "after")
		equal(t, "confirmation", there.outcomes(2, 2), "+")
		there.has("q", "during", "after")
	})
}
