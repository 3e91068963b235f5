//go:build integration

package amqp

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

// deletionAndPublishAgree waits for the answers to a deletion with if-empty, and to a mandatory publish with a number.
// Either the queue has the message, or the publisher gets it back. It reports whether the queue is deleted.
func deletionAndPublishAgree(deleter, publisher testChannel, queue string, number uint64) bool {
	t := deleter.t
	t.Helper()
	equal(t, "confirmation", publisher.outcomes(number, number), "+")
	var answer reply
	if deleter.await(&answer, wire.QueueDeleteOK) {
		equal(t, "the returned message", publisher.expect(wire.BasicReturn).body, queue)
		equal(t, "the queue exists", deleter.exists(queue), false)
		return true
	}
	equal(t, "the refusal", answer.Code, wire.PreconditionFailed)
	deleter.send(method{ID: wire.ChannelCloseOK})
	deleter.call(method{ID: wire.ChannelOpen})
	deleter.has(queue, queue)
	return false
}

// The links are slow, so the publishes reach the store before, between and after the steps of the deletion.
func TestIfEmptyDeletesNoConfirmedMessage(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		deleter, publisher := nodes[1].channel(), nodes[2].channel().confirms()
		nodes[0].Network().Set(testnet.Around("s1"), testnet.Link{Latency: 5 * time.Millisecond})
		outcomes := map[bool]int{}
		for i := range 16 {
			queue := strconv.Itoa(i)
			deleter.queue(queue)
			deleter.send(method{ID: wire.QueueDelete, Queue: queue, IfEmpty: true})
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			publisher.publishWith(method{Key: queue, Mandatory: true}, wire.Properties{}, queue)
			outcomes[deletionAndPublishAgree(deleter, publisher, queue, uint64(i+1))]++
		}
		if len(outcomes) != 2 {
			t.Errorf("only one side has ever won: %v", outcomes)
		}
	})
}

func TestIfEmptyDuringSuspension(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, deleter, publisher := admin.New(n.Connect()), n.channel(), n.channel().confirms()
		deleter.queue("work")
		must(admin.SuspendCluster(t.Context(), "main"))
		publisher.publishWith(method{Key: "work", Mandatory: true}, wire.Properties{}, "work")
		time.Sleep(time.Second)
		deleter.send(method{ID: wire.QueueDelete, Queue: "work", IfEmpty: true})
		time.Sleep(time.Second)
		equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
		deletionAndPublishAgree(deleter, publisher, "work", 1)
	})
}

// A gateway may crash after the first step of a deletion. A method that names the queue finishes the work, and otherwise the sweeper does.
func TestUndecidedQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, host := n.channel().confirms(), n.gateway.virtualHost("/").host
		for _, queue := range []string{"full", "declared", "swept"} {
			ch.queue(queue)
		}
		ch.publish("", "full", "kept")
		equal(t, "confirmation", ch.outcomes(1, 1), "+")
		var before string
		equal(t, "the first step", host.Change(func(e *topology.Editor) error {
			before = e.Queue("declared").ID
			for _, queue := range []string{"full", "declared", "swept"} {
				e.DeleteUnless(e.Queue(queue).ID, 1)
			}
			return nil
		}), nil)
		ch.queue("declared")
		host.View(func(v *topology.Topology) {
			equal(t, "the declaration has found the old queue", v.Queue("declared").ID == before, false)
		})
		ch.publish("", "declared", "new")
		ch.has("declared", "new")
		ch.has("full", "kept")
		eventually(t, "the sweeper deletes the queue", func() (gone bool) {
			host.View(func(v *topology.Topology) { gone = v.Queue("swept") == nil })
			return gone
		})
	})
}

func TestRefusedConsumerDeletesNoQueue(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.call(method{ID: wire.QueueDeclare, Queue: "work", AutoDelete: true})
		ch.publish("", "work", "a")
		ch.outcomes(1, 1)
		n.gateway.connections()[0].subscriptions.Add(maxConnectionSubscriptions) // in place of 4,000 consumers
		ch.refused(method{ID: wire.BasicConsume, Queue: "work"}, wire.PreconditionFailed, "consumers")
		equal(t, "the queue exists", ch.exists("work"), true)
	})
}

// deadLettersTo returns the arguments of a queue whose dead letters go to another one, and further arguments.
func deadLettersTo(queue string, more ...any) []any {
	return append([]any{"x-dead-letter-exchange", "", "x-dead-letter-routing-key", queue}, more...)
}

// Programs delay messages in a queue that expires a little later than they do.
func TestDelayQueueOutlivesItsMessages(t *testing.T) {
	for _, outage := range []string{"suspended", "read-only"} {
		t.Run(outage, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				admin, ch := admin.New(n.Connect()), n.channel().confirms()
				ch.queue("work")
				ch.queue("by queue", deadLettersTo("work", "x-message-ttl", 2000, "x-expires", 2010)...)
				ch.queue("by message", deadLettersTo("work", "x-expires", 4000)...)
				ch.publish("", "by queue", "late")
				ch.publishWith(method{Key: "by message"}, wire.Properties{Present: wire.HasExpiration, Expiration: "2000"}, "late")
				equal(t, "confirmations", ch.outcomes(1, 2), "++")
				if outage == "suspended" {
					must(admin.SuspendCluster(t.Context(), "main"))
					time.Sleep(20 * time.Second)
					equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
				} else {
					must(admin.SetReadOnly(t.Context(), "main", "", true))
					time.Sleep(20 * time.Second)
					must(admin.SetReadOnly(t.Context(), "main", "", false))
				}
				ch.consume("work")
				ch.receive("late", "late")
				n.awaitDurables(1)
			})
		})
	}
}

func TestWaitingLetterKeepsOnlyItsOwnQueue(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("dead", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("work", deadLettersTo("dead")...)
		ch.queue("other", deadLettersTo("dead")...)
		ch.publish("", "dead", "filler")
		ch.publish("", "work", "letter")
		ch.reject(ch.get("work").Tag, false)
		ch.call(method{ID: wire.QueueDelete, Queue: "work"})
		time.Sleep(time.Second)
		ch.call(method{ID: wire.QueueDelete, Queue: "other"})
		time.Sleep(70 * time.Second)
		n.gateway.virtualHost("/").host.View(func(v *topology.Topology) {
			equal(t, "entries of deleted queues", len(slices.Collect(v.Watched())), 1)
		})
		ch.consume("dead")
		ch.ack(ch.receive("filler").Tag)
		ch.receive("letter")
	})
}

func TestDeletedMessageBecomesNoLetter(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.Connect()), n.channel().confirms()
		ch.queue("work")
		ch.queue("delay", deadLettersTo("work")...)
		ch.publishWith(method{Key: "delay"}, wire.Properties{Present: wire.HasExpiration, Expiration: "1000"}, "due")
		ch.publishWith(method{Key: "delay"}, wire.Properties{Present: wire.HasExpiration, Expiration: "30000"}, "cancelled")
		ch.outcomes(1, 2)
		must(admin.SetReadOnly(t.Context(), "main", "", true))
		time.Sleep(3 * time.Second)
		equal(t, "deleted messages", ch.call(method{ID: wire.QueueDelete, Queue: "delay"}).Messages, 1)
		time.Sleep(40 * time.Second)
		must(admin.SetReadOnly(t.Context(), "main", "", false))
		time.Sleep(5 * time.Second)
		ch.has("work", "due")
	})
}

func TestPurgeSparesWaitingLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		admin, ch := admin.New(n.Connect()), n.channel()
		ch.queue("dead")
		ch.queue("work", deadLettersTo("dead")...)
		ch.publish("", "work", "rejected", "ready")
		ch.publishWith(method{Key: "work"}, wire.Properties{Present: wire.HasExpiration, Expiration: "1000"}, "expired")
		tag := ch.get("work").Tag
		must(admin.SetReadOnly(t.Context(), "main", "", true))
		ch.reject(tag, false)
		time.Sleep(3 * time.Second)
		equal(t, "ready messages", ch.count("work"), 1)
		equal(t, "purged messages", ch.call(method{ID: wire.QueuePurge, Queue: "work"}).Messages, 1)
		must(admin.SetReadOnly(t.Context(), "main", "", false))
		ch.consume("dead")
		ch.receive("rejected", "expired")
	})
}

func TestPolicyWaitsForMessagesAndLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, host := n.channel(), n.gateway.virtualHost("/").host
		set := func(queue string, pairs ...any) error {
			var q *topology.Queue
			host.View(func(v *topology.Topology) { q = v.Queue(queue) })
			return host.SetPolicy(q, args(pairs...))
		}
		ch.queue("dead", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("work")
		equal(t, "the first policy", set("work", deadLettersTo("dead")...), nil)
		ch.publish("", "dead", "filler")
		ch.publish("", "work", "letter")
		ch.reject(ch.get("work").Tag, false)
		time.Sleep(3 * time.Second)
		for range 2 {
			equal(t, "a queue with letters keeps their exchange", set("work") != nil, true)
			equal(t, "a queue with messages gets no limit of bytes", set("dead", "x-max-length-bytes", 5000) != nil, true)
		}
		ch.consume("dead")
		ch.ack(ch.receive("filler").Tag)
		ch.ack(ch.receive("letter").Tag)
		equal(t, "messages", ch.count("dead"), 0)
		equal(t, "the policy without letters", set("work"), nil)
		equal(t, "the limit of bytes", set("dead", "x-max-length-bytes", 5000), nil)
	})
}
