//go:build integration

package amqp

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

// drain acknowledges what comes until nothing has come for ten seconds.
func drain(ch testChannel) (got int) {
	for idle := 0; idle < 20; idle++ {
		ch.listen(500 * time.Millisecond)
		for _, r := range ch.replies[ch.number] {
			if r.ID == wire.BasicDeliver {
				ch.ack(r.Tag)
				got, idle = got+1, 0
			}
		}
		ch.replies[ch.number] = nil
	}
	return got
}

func TestByteLimitIgnoresTheMessagesOfOtherQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("small", "x-max-length-bytes", 5000)
		ch.queue("large")
		var all []byte
		for _, body := range numbers(0, 10) {
			all = append(all, ch.frames(method{Key: "small"}, wire.Properties{}, body)...)
			all = append(all, ch.frames(method{Key: "large"}, wire.Properties{}, strings.Repeat("x", 20<<10))...)
		}
		ch.write(all)
		equal(t, "confirmations", ch.outcomes(1, 20), strings.Repeat("+", 20))
		ch.has("small", numbers(0, 10)...)
	})
}

func TestByteLimitIgnoresTheRestOfATransaction(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("small", "x-max-length-bytes", 5000)
		ch.queue("large")
		ch.call(method{ID: wire.TxSelect})
		ch.publish("", "small", "0")
		ch.publish("", "large", strings.Repeat("x", 20<<10))
		ch.call(method{ID: wire.TxCommit})
		ch.has("small", "0")
	})
}

func TestLettersLeaveAFullStore(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, out := n.channel().confirms(), n.channel()
		ch.queue("work", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("delay", "x-message-ttl", 500, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "work")
		for range 30 {
			ch.publish("", "delay", strings.Repeat("x", 10<<10))
		}
		time.Sleep(10 * time.Second)
		out.consume("work")
		equal(t, "messages that arrive", drain(out)+drain(out)+drain(out), 30)
	})
}

func TestLargestMessageBecomesALetter(t *testing.T) {
	onOneWith(t, ", max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("dead")
		ch.queue("work", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
		ch.publish("", "work", strings.Repeat("x", 16<<10))
		equal(t, "confirmation", ch.outcomes(1, 1), "+")
		ch.reject(ch.get("work").Tag, false)
		ch.queue("temp", "x-dead-letter-exchange", "")
		time.Sleep(time.Second)
		ch.call(method{ID: wire.QueueDelete, Queue: "temp"})
		time.Sleep(20 * time.Second)
		equal(t, "dead letters", ch.count("dead"), 1)
		n.gateway.virtualHost("/").host.View(func(top *topology.Topology) {
			for q := range top.Watched() {
				t.Errorf("the entry of %s stays", q.Name)
			}
		})
		ch.publish("", "work", strings.Repeat("x", 16<<10+1))
		ch.closedWith(wire.PreconditionFailed, "max size 16384")
	})
}

func TestTransactionRefusesItsCopiesBeforeItMakesThem(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		n := startShop(t, "")
		ch := n.channel()
		for i, q := range numbers(0, 100) {
			ch.queue(q, "x-message-ttl", i) // each such short time needs a copy of its own
			ch.bind(q, "amq.fanout", "")
		}
		ch.call(method{ID: wire.TxSelect})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		ch.publish("amq.fanout", "", strings.Repeat("x", 1<<20))
		ch.refused(method{ID: wire.TxCommit}, wire.PreconditionFailed, "32 MiB")
		runtime.ReadMemStats(&after)
		if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; mib > 64 {
			t.Errorf("a message of 1 MiB has allocated %d MiB", mib)
		}
	})
}

func TestTransactionFindsAConsumerThatCameAfterItsPublish(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, worker := n.channel(), n.channel()
		ch.queue("now", "x-message-ttl", 0)
		ch.call(method{ID: wire.TxSelect})
		ch.publish("", "now", "early")
		ch.queue("other") // the server has now read the publish
		worker.consume("now")
		ch.publish("", "now", "late")
		ch.call(method{ID: wire.TxCommit})
		worker.receive("early", "late")
	})
}

func TestMessageBeyondTheByteLimitBlocksNobody(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB", func(t *testing.T, n *node) {
		ch, other := n.channel().confirms(), n.channel().confirms()
		ch.queue("work")
		ch.publish("", "work", strings.Repeat("x", 100<<10))
		ch.closedWith(wire.PreconditionFailed, "byte_limit")
		other.publish("", "work", "small")
		equal(t, "confirmation", other.outcomes(1, 1), "+")
	})
}

func TestConsumerTimeoutOfAClientThatDoesNotRead(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, deaf := n.channel().confirms(), n.channel()
		ch.queue("work", "x-consumer-timeout", 2000)
		deaf.qos(10, false)
		deaf.consume("work")
		for range 10 {
			ch.publish("", "work", strings.Repeat("x", 200<<10))
		}
		ch.outcomes(1, 10)
		time.Sleep(time.Minute)
		equal(t, "messages that wait again", ch.count("work"), 10)
	})
}

func TestHeartbeatsEndAClientWithUnreadAnswers(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, frozen := n.channel(), n.channel(hello{heartbeat: 1})
		ch.queue("work")
		ch.publish("", "work", "held")
		ch.count("work")
		frozen.get("work")
		frozen.publishWith(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, strings.Repeat("x", 3<<20))
		time.Sleep(200 * time.Millisecond)
		frozen.write(wire.AppendHeartbeat(nil))
		time.Sleep(time.Minute)
		equal(t, "messages that wait again", ch.count("work"), 1)
	})
}

func TestRefusingQueueWithoutItsDurableConfirmsNothing(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.keeper()), n.channel().confirms()
		ch.queue("short", "x-max-length", 5, "x-overflow", "reject-publish")
		time.Sleep(3 * time.Second)
		for d, err := range admin.Durables(t.Context(), "amqp", "") {
			equal(t, "deleting", admin.DeleteDurable(t.Context(), "amqp", must(d, err).Name), nil)
		}
		ch.publish("", "short", "has no place")
		equal(t, "confirmation", ch.outcomes(1, 1), "-")
	})
}

func TestClosedChannelsLeaveNoSuspects(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		c := n.connect()
		slow := c.channel().confirms()
		slow.queue("slow")
		slow.queue("work", "x-queue-type", "quorum", "x-delivery-limit", 20)
		slow.publish("", "slow", "long job")
		slow.publish("", "work", "1", "2", "3")
		slow.outcomes(1, 4)
		slow.get("slow")
		for round := range 4 {
			ch := c.channel()
			ch.consume("work")
			ch.listen(10 * time.Second)
			equal(t, fmt.Sprint("deliveries in round ", round), len(ch.replies[ch.number]), 3)
			ch.call(method{ID: wire.ChannelClose})
		}
	})
}

func TestAcknowledgementPassesAMethodThatWaitsForRoom(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, body := n.channel(), strings.Repeat("x", 10<<10)
		ch.queue("work")
		ch.consume("work")
		for range 8 { // the last one passes the reserve, too
			ch.publish("", "work", body)
		}
		ch.on(0).expect(wire.ConnectionBlocked)
		ch.send(method{ID: wire.BasicQos, Prefetch: 5})
		ch.ackAll()
		ch.listen(20 * time.Second)
		equal(t, "replies", len(ch.replies[1]), 9)
	})
}

func TestBindingWithoutItsQueueRoutesNothing(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		ch.bind("work", "amq.fanout", "")
		var id string
		n.gateway.virtualHost("/").host.View(func(top *topology.Topology) { id = top.Queue("work").ID })
		c := n.keeper()
		must(c.Tx().Delete(must(c.Map(t.Context(), "amqp-topology", "topology")), "q/"+id).Commit(t.Context()))
		ch.queue("other")
		ch.publish("amq.fanout", "", "a")
		equal(t, "confirmation", ch.outcomes(1, 1), "+")
	})
}

func TestNativeNamesDoNotReachVirtualHosts(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		var durable string
		n.gateway.virtualHost("/").host.View(func(top *topology.Topology) { durable = top.Queue("own").DurableName() })
		n.channel().refused(method{ID: wire.BasicGet, Queue: "perdure:amqp/" + durable}, wire.AccessRefused, "a part of vhost")
		for _, endpoint := range []string{"amqp", "amqp-topology", "amqp-letters"} {
			ch := n.channel()
			ch.publish("perdure:"+endpoint, "x/stray", "")
			ch.closedWith(wire.AccessRefused, "virtual host")
		}
	})
}

func TestFurtherRoutingKeysHaveALimit(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		for _, keys := range [][]string{{strings.Repeat(".", 256)}, numbers(0, 3000)} {
			ch := n.channel()
			ch.publishWith(method{}, wire.Properties{Present: wire.HasHeaders, Headers: wire.NewTable(wire.Field{Name: "CC", Value: wire.Strings(keys...)})}, "")
			ch.closedWith(wire.PreconditionFailed, "CC or BCC")
		}
	})
}

func TestDefaultExchangeRefusesNativeNames(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.publish("", "perdure:orders/kitchen", "a")
		ch.closedWith(wire.AccessRefused, "perdure:ENDPOINT")
		letters := args("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "perdure:orders/kitchen")
		n.channel().refused(method{ID: wire.QueueDeclare, Queue: "work", Args: letters}, wire.PreconditionFailed, "x-dead-letter-routing-key")
	})
}
