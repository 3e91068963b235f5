//go:build integration

package amqp

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// onOneWith is onOne with further settings of the virtual host, as for shop.
func onOneWith(t *testing.T, vhost string, test func(*testing.T, *node)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) { test(t, startShop(t, vhost)) })
}

func startShop(t *testing.T, vhost string) *node {
	n := start(t, 1, nil)[0]
	n.Apply(shop(1, vhost))
	eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
	return n
}

func TestTransactionIsAtomic(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, look := n.channel(), n.channel()
		ch.queue("in")
		ch.queue("out")
		ch.queue("short", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.publish("", "in", "1", "2")
		work := func(body string) {
			ch.call(method{ID: wire.TxSelect})
			ch.ack(ch.get("in").Tag)
			ch.publish("", "out", body)
			ch.publish("", "short", body)
			ch.publish("perdure:orders", "", body)
		}
		counts := func() string {
			return fmt.Sprint(look.count("in"), look.count("out"), look.count("short"), look.count("perdure:orders/kitchen"))
		}
		work("rolled back")
		ch.call(method{ID: wire.TxRollback})
		ch.call(method{ID: wire.BasicRecover, Requeue: true})
		ch.call(method{ID: wire.TxCommit})
		equal(t, "after a rollback", counts(), "2 0 0 0")
		work("closed")
		ch.close()
		equal(t, "after a close", counts(), "2 0 0 0")
		ch = n.channel()
		work("committed")
		equal(t, "the channel's own count before the commit", ch.count("out"), 0)
		ch.call(method{ID: wire.TxCommit})
		equal(t, "after a commit", counts(), "1 1 1 1")
		work("refused")
		ch.refused(method{ID: wire.TxCommit}, wire.PreconditionFailed, "the transaction has no effect")
		equal(t, "after a refusal", counts(), "1 1 1 1")
		look.has("in", "2*")
		look.has("out", "committed")
	})
}

func TestTransactionOutlivesItsQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		for _, queue := range []string{"in", "gone", "out"} {
			ch.queue(queue)
		}
		ch.publish("", "in", "1")
		ch.call(method{ID: wire.TxSelect})
		ch.ack(ch.get("in").Tag)
		ch.publish("", "gone", "lost with its queue")
		ch.publishWith(method{Key: "nowhere", Mandatory: true}, wire.Properties{}, "returned")
		ch.publish("", "out", "kept")
		ch.call(method{ID: wire.QueueDelete, Queue: "in"})
		ch.call(method{ID: wire.QueueDelete, Queue: "gone"})
		n.awaitDurables(1)
		ch.call(method{ID: wire.TxCommit})
		equal(t, "the return", ch.expect(wire.BasicReturn).body, "returned")
		ch.has("out", "kept")
	})
}

// deaths returns the header x-death without its times.
func (r reply) deaths() (text string) {
	for d := range r.props.Headers.Get("x-death").Items() {
		text += wire.Nested(d.Table().Without("time").Sorted()).String()
	}
	return text
}

func TestReasonsOfDeadLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("dead")
		ch.bind("dead", "amq.fanout", "")
		ch.consume("dead")
		for _, c := range []struct {
			reason string
			args   []any
			kill   func(queue string)
		}{
			{"rejected", nil, func(queue string) { ch.reject(ch.get(queue).Tag, false) }},
			{"expired", []any{"x-message-ttl", 200}, func(string) {}},
			{"maxlen", []any{"x-max-length", 1}, func(queue string) { ch.publish("", queue, "newer") }},
			{"delivery_limit", []any{"x-queue-type", "quorum", "x-delivery-limit", 1}, func(queue string) {
				ch.reject(ch.get(queue).Tag, true)
				ch.reject(ch.get(queue).Tag, true)
			}},
		} {
			queue := "for " + c.reason
			ch.queue(queue, append(c.args, "x-dead-letter-exchange", "amq.fanout")...)
			sent := wire.Properties{Present: wire.HasHeaders | wire.HasExpiration | wire.HasType, Headers: args("own", 1), Expiration: "60000", Type: "t"}
			ch.publishWith(method{Key: queue}, sent, c.reason)
			c.kill(queue)
			r := ch.receive(c.reason)
			equal(t, "x-death", r.deaths(),
				fmt.Sprintf("{count: 1, exchange: , original-expiration: 60000, queue: %s, reason: %s, routing-keys: [%[1]s]}", queue, c.reason))
			equal(t, "the route", r.Exchange+" "+r.Key, "amq.fanout "+queue)
			equal(t, "the properties", r.props.Present, wire.HasHeaders|wire.HasType)
			for name, want := range map[string]string{"own": "1", "x-first-death-reason": c.reason, "x-last-death-queue": queue} {
				equal(t, name, r.props.Headers.Get(name).String(), want)
			}
		}
		ch.quiet()
	})
}

func TestRetryLoopCountsDeaths(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		to := func(queue string) []any {
			return []any{"x-dead-letter-exchange", "", "x-dead-letter-routing-key", queue}
		}
		ch.queue("work", to("wait")...)
		ch.queue("wait", append(to("work"), "x-message-ttl", 100)...)
		ch.consume("work")
		ch.publish("", "work", "task")
		for range 3 {
			ch.reject(ch.receive("task").Tag, false)
		}
		equal(t, "x-death", ch.receive("task").deaths(), "{count: 3, exchange: , queue: wait, reason: expired, routing-keys: [wait]}"+
			"{count: 3, exchange: , queue: work, reason: rejected, routing-keys: [work]}")

		ch.queue("circle", append(to("circle"), "x-message-ttl", 100)...)
		ch.publish("", "circle", "never rejected")
		host := n.gateway.virtualHost("/").host
		eventually(t, "the gateway drops the letter", func() bool { return host.Dropped.Load() == 1 })
		ch.has("circle")
	})
}

func TestDeadLetterWaitsForRoomAndOutlivesItsQueue(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("dead", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("work", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
		ch.publish("", "dead", "filler")
		ch.publish("", "work", "letter")
		ch.reject(ch.get("work").Tag, false)
		ch.call(method{ID: wire.QueueDelete, Queue: "work"})
		time.Sleep(15 * time.Second)
		ch.consume("dead")
		ch.ack(ch.receive("filler").Tag)
		ch.ack(ch.receive("letter").Tag)
		ch.quiet()
	})
}

func TestQueueExpires(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		for _, queue := range []string{"unused", "published to", "consumed", "got from", "declared", "declared passively"} {
			ch.queue(queue, "x-expires", 2000)
		}
		tag := ch.consume("consumed")
		for range 3 {
			ch.publish("", "published to", "is no use")
			ch.has("got from")
			ch.queue("declared", "x-expires", 2000)
			ch.count("declared passively")
			time.Sleep(1800 * time.Millisecond)
		}
		for queue, want := range map[string]bool{
			"unused": false, "published to": false, "consumed": true, "got from": true, "declared": true, "declared passively": true,
		} {
			equal(t, "the queue "+queue+" exists", ch.exists(queue), want)
		}
		ch.call(method{ID: wire.BasicCancel, Consumer: tag})
		time.Sleep(1800 * time.Millisecond)
		equal(t, "the queue exists soon after its consumer", ch.exists("consumed"), true)
		n.awaitDurables(0)
		ch.queue("published to")
		ch.has("published to")
	})
}

// Only acknowledgements can make room. They come on the connection that is blocked.
func TestFullStoreBlocksPublishers(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 16KiB", func(t *testing.T, n *node) {
		ch, bodies := n.channel().confirms(), numbers(0, 20)
		for i := range bodies {
			bodies[i] += strings.Repeat(" ", 10<<10)
		}
		ch.queue("work")
		consumer := ch.channel()
		consumer.consume("work")
		ch.publish("", "work", bodies...)
		ch.on(0).expect(wire.ConnectionBlocked)
		n.channel().queue("other") // the topology has a store of its own
		for _, body := range bodies {
			consumer.ack(consumer.receive(body).Tag)
		}
		equal(t, "confirmations", ch.outcomes(1, 20), strings.Repeat("+", 20))
		ch.on(0).expect(wire.ConnectionUnblocked)
	})
}

func TestAcknowledgementsPassSuspension(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.Connect()), n.channel().confirms()
		ch.queue("work")
		ch.consume("work")
		ch.publish("", "work", "before")
		ch.receive("before")
		must(admin.SuspendCluster(t.Context(), "main"))
		ch.publish("", "work", "during")
		ch.on(0).expect(wire.ConnectionBlocked)
		ch.ack(1)
		time.Sleep(time.Second)
		equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
		ch.receive("during")
		equal(t, "confirmations", ch.outcomes(1, 2), "++")
		ch.close()
		n.channel().has("work", "during*")
	})
}

func TestConsumersComeAndGoWhileReadOnly(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.Connect()), n.channel()
		ch.queue("work")
		for _, cluster := range []string{"main", ""} { // the second is the whole realm
			ch.publish("", "work", "stored")
			equal(t, "messages", ch.count("work"), 1)
			must(admin.SetReadOnly(t.Context(), cluster, "", true))
			tag := ch.call(method{ID: wire.BasicConsume, Queue: "work", Exclusive: true}).Consumer
			ch.ack(ch.receive("stored").Tag)
			ch.call(method{ID: wire.BasicCancel, Consumer: tag})
			equal(t, "consumers", ch.queue("work").Consumers, 0)
			ch.bind("work", "amq.direct", cluster)
			ch.refused(method{ID: wire.QueueDeclare, Queue: "new"}, wire.PreconditionFailed, "read-only")
			confirmed := n.channel().confirms()
			confirmed.publish("", "work", "waits")
			confirmed.on(0).expect(wire.ConnectionBlocked)
			must(admin.SetReadOnly(t.Context(), cluster, "", false))
			equal(t, "confirmation", confirmed.outcomes(1, 1), "+")
			ch.has("work", "waits")
		}
		ch.has("work")
		must(admin.SetReadOnly(t.Context(), "main", "amqp-topology", true))
		ch.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "read-only")
	})
}

func TestMoreQueuesThanNamesOfABatch(t *testing.T) {
	testtier.Long(t)
	onOne(t, func(t *testing.T, n *node) {
		const channelCount, each = 50, message.MaxNames/50 + 1
		c := n.connect()
		var channels []testChannel
		for i := range channelCount {
			ch := c.channel()
			for _, name := range numbers(i*each, each) {
				ch.send(method{ID: wire.QueueDeclare, Queue: name, NoWait: true})
				ch.send(method{ID: wire.QueueBind, Queue: name, Exchange: "amq.fanout", NoWait: true})
			}
			channels = append(channels, ch)
		}
		for _, ch := range channels {
			ch.qos(0, false) // it waits for the earlier methods
		}
		ch, tx := channels[0].confirms(), channels[1]
		ch.publish("amq.fanout", "", "a", "b")
		equal(t, "confirmations", ch.outcomes(1, 2), "++")
		tx.call(method{ID: wire.TxSelect})
		tx.publish("amq.fanout", "", "c")
		tx.call(method{ID: wire.TxCommit})
		complete := 0
		for d, err := range n.Connect().Admin().Durables(t.Context(), "amqp", "") {
			if err == nil && d.Pending == 3 {
				complete++
			}
		}
		equal(t, "queues with all messages", complete, channelCount*each)
		ch.has("0", "a", "b", "c")
	})
}

func TestRestoreKeepsTopology(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		old := startShop(t, "")
		ch, dir := old.channel(), filepath.Join(t.TempDir(), "backup")
		declare := func(ch testChannel) {
			ch.exchange("events", "topic", "alternate-exchange", "amq.fanout")
			ch.queue("work", "x-dead-letter-exchange", "amq.fanout", "x-single-active-consumer", true)
			ch.queue("rest")
		}
		declare(ch)
		ch.bind("work", "events", "order.#")
		ch.bind("rest", "amq.fanout", "")
		ch.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		ch.consume("work")
		ch.publish("events", "order.1", "saved")
		ch.receive("saved")
		must(backup.Create(t.Context(), old.Connect(), dir))
		ch.queue("later")
		old.Kill()

		fresh := startShop(t, "")
		ch = fresh.channel() // its gateway has followed the empty map
		must(must(backup.Read(dir)).Restore(t.Context(), fresh.Connect()))
		ch.publish("events", "order.2", "routed")
		ch.publish("events", "other", "alternate")
		equal(t, "the later queue exists", ch.exists("later"), false)
		declare(ch)
		ch.refused(method{ID: wire.QueueDeclare, Queue: "work", Durable: true}, wire.PreconditionFailed, "inequivalent arg")
		time.Sleep(time.Minute) // the leader keeps a message for a while for the client that has held it
		ch.consume("work")      // its turn comes when the sweeper has removed the consumer of the backup
		r := ch.receive("saved*")
		ch.receive("routed")
		ch.reject(r.Tag, false)
		ch.consume("rest")
		ch.receive("alternate", "saved")
		equal(t, "the exclusive queue exists", ch.exists("own"), false)
		fresh.awaitDurables(2)
	})
}

func TestDeletedDurableComesBack(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.keeper()), n.channel().confirms()
		ch.queue("work")
		for d, err := range admin.Durables(t.Context(), "amqp", "") {
			equal(t, "deleting", admin.DeleteDurable(t.Context(), "amqp", must(d, err).Name), nil)
		}
		ch.publish("", "work", "has no place")
		equal(t, "confirmation", ch.outcomes(1, 1), "-")
		n.awaitDurables(1)
		ch.publish("", "work", "stored")
		equal(t, "confirmation", ch.outcomes(2, 2), "+")
		ch.has("work", "stored")
	})
}

// AMQP allows names that no durable can have.
func TestOddNamesAndBytes(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel(hello{frameMax: wire.MinFrame})
		names := []string{"_own", "%5Fown", "a#b-c", " ", "\x00\t\x7f", "..", `"\`, strings.Repeat("ä", 127), strings.Repeat("ä", 127) + "x"}
		sent := wire.Properties{Present: wire.HasHeaders | wire.HasAppID, Headers: args("", "\xff", "twice", 1, "twice", wire.Value{Kind: 'B', Raw: "\x02"})}
		for _, name := range names {
			ch.queue(name)
			ch.bind(name, "amq.direct", "\xff")
		}
		body := strings.Repeat("\xce", 3*wire.MinFrame)
		ch.publishWith(method{Exchange: "amq.direct", Key: "\xff"}, sent, body)
		for _, name := range names {
			r := ch.get(name)
			equal(t, "the message of "+name, r.Key == "\xff" && r.encoded == sent.Encode() && r.body == body, true)
		}
		equal(t, "the largest frame", ch.largest, wire.MinFrame)
	})
}
