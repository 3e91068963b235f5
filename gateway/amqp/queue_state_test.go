//go:build integration

package amqp

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/internal/testnet"
)

// In each case, a client at the leader changes a queue. Another one then uses it at a gateway whose cache lags by a slow link.
func TestOutdatedCopyAnswersNoMethod(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		near, far := nodes[0].channel(), nodes[2].channel()
		nodes[0].Network().Set(testnet.OneWay("s1", "s3"), testnet.Link{Latency: 100 * time.Millisecond})
		get, declare := method{ID: wire.BasicGet, Queue: "work", NoAck: true}, method{ID: wire.QueueDeclare, Queue: "work", Durable: true}
		passive, remove := method{ID: wire.QueueDeclare, Queue: "work", Passive: true}, method{ID: wire.QueueDelete, Queue: "work"}
		deleted := func() {}
		exclusive := func() { near.call(method{ID: wire.QueueDeclare, Queue: "work", Exclusive: true}) }
		different := func() { near.queue("work", "x-max-length", 5) }
		replaced := func() {
			near.queue("work")
			near.publish("", "work", "new", "new")
			near.count("work")
		}
		for _, c := range []struct {
			name     string
			left     int // in the old queue
			then     func()
			ask      method
			code     wire.Code
			body     string
			messages uint32
		}{
			{"get from a deleted queue", 5, deleted, get, wire.NotFound, "", 0},
			{"get from a deleted empty queue", 0, deleted, get, wire.NotFound, "", 0},
			{"get from a replaced queue", 5, replaced, get, 0, "new", 1},
			{"get from a replaced empty queue", 0, replaced, get, 0, "new", 1},
			{"get from a locked queue", 5, exclusive, get, wire.ResourceLocked, "", 0},
			{"count a deleted queue", 5, deleted, passive, wire.NotFound, "", 0},
			{"count a replaced queue", 5, replaced, passive, 0, "", 2},
			{"declare a deleted queue", 5, deleted, declare, 0, "", 0},
			{"declare a replaced queue", 5, replaced, declare, 0, "", 2},
			{"declare a different queue", 5, different, declare, wire.PreconditionFailed, "", 0},
			{"declare a locked queue", 5, exclusive, declare, wire.ResourceLocked, "", 0},
		} {
			far = far.channel()
			near.queue("work")
			near.publish("", "work", numbers(0, c.left+1)...)
			near.count("work")
			far.get("work")
			near.call(remove)
			c.then()
			if r := far.try(c.ask); r.Code != c.code || r.body != c.body || r.Messages != c.messages {
				t.Errorf("%s: got %v with the count %d, want the code %d, %q and %d", c.name, r, r.Messages, c.code, c.body, c.messages)
			}
			equal(t, c.name+": the queue exists", near.exists("work"), c.code != wire.NotFound)
			near.call(remove)
		}
		different()
		far = far.channel()
		far.count("work")
		near.call(remove)
		replaced()
		equal(t, "the count of a queue that the copy would refuse", far.queue("work").Messages, 2)
		near.call(method{ID: wire.BasicConsume, Queue: "work"})
		equal(t, "consumers", far.queue("work").Consumers, 1)
	})
}

func TestCountsLeaveOutAcknowledgementsOnTheirWay(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[0].channel()
		ch.queue("work")
		ch.publish("", "work", numbers(0, 9)...)
		nodes[0].isolate(testnet.Link{Latency: 50 * time.Millisecond})
		for i := range uint32(9) {
			r := ch.call(method{ID: wire.BasicGet, Queue: "work", NoAck: i%3 == 0})
			equal(t, "left", r.Messages, 8-i)
			if i%3 == 1 {
				ch.ack(r.Tag)
			}
		}
	})
}

func TestGetWaitsForTheSettlementsThatMatter(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[0].channel()
		ch.queue("work")
		ch.queue("plain")
		ch.queue("limited", refusesAbove(5)...)
		for _, queue := range []string{"work", "plain", "limited"} {
			ch.publish("", queue, numbers(0, 5)...)
		}
		ch.get("work")
		nodes[0].isolate(testnet.Link{Latency: roundTrip / 2})
		waits := func(queue string, settle method) bool {
			settle.Tag = ch.get(queue).Tag
			began := time.Now()
			ch.send(settle)
			ch.get("work")
			return time.Since(began) >= roundTrip
		}
		equal(t, "it waits for an acknowledgement", waits("plain", method{ID: wire.BasicAck}), false)
		equal(t, "for one that makes room", waits("limited", method{ID: wire.BasicAck}), true)
		equal(t, "for a nack", waits("plain", method{ID: wire.BasicNack, Requeue: true}), true)
		equal(t, "for a rejection", waits("plain", method{ID: wire.BasicReject}), true)
	})
}

// A single server needs no majority, so the answer would come before the acknowledgement has its entry.
func TestGetEmptyFollowsTheStoredAcknowledgements(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), admin.New(n.keeper())
		ch.queue("work")
		ch.publish("", "work", "a")
		durable := n.durableNamed("work")
		ch.ack(ch.get("work").Tag)
		ch.has("work")
		equal(t, "pending messages", must(admin.Durable(t.Context(), "amqp", durable)).Pending, 0)
	})
}

func TestLeaderWithoutAMajorityCallsNoQueueEmpty(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		getter, counter := nodes[0].channel(), nodes[0].channel()
		getter.queue("work")
		getter.has("work")
		nodes[0].isolate(testnet.Link{Silent: true})
		getter.send(method{ID: wire.BasicGet, Queue: "work"})
		counter.send(method{ID: wire.QueueDeclare, Queue: "work", Durable: true})
		getter.quiet()
		counter.quiet()
		nodes[0].Network().Heal()
		getter.expect(wire.BasicGetEmpty)
		counter.expect(wire.QueueDeclareOK)
	})
}

func TestAcknowledgementsThatGetHasPassedOutliveTheLeader(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[1].channel()
		ch.queue("work")
		ch.publish("", "work", numbers(0, 8)...)
		for i, body := range numbers(0, 8) {
			r := ch.get("work")
			equal(t, "the message", r.body, body)
			if i == 3 {
				nodes[0].crash()
			}
			ch.ack(r.Tag)
		}
		ch.close()
		nodes[2].channel().has("work")
	})
}

func TestOnlyQueuesHaveAState(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().queue("work")
		c := n.Connect()
		for store, durable := range map[string]string{"amqp": "work", "orders": "kitchen"} {
			s := must(c.Subscribe(t.Context(), store, client.Durable(durable), client.NoPrefetch()))
			var received, described forgateway.QueueState
			_, _, err := s.ReceiveWithState(t.Context(), &received)
			equal(t, "receiving", err, nil)
			d, err := c.Admin().InspectQueue(t.Context(), store, durable, &described)
			equal(t, "describing", err, nil)
			equal(t, store+" has a state", received.Given(), store == "amqp")
			equal(t, "the other state", described, received)
			equal(t, "it replaces the description", d == nil, described.Given())
			equal(t, "the offered call has a description", must(c.Admin().Durable(t.Context(), store, durable)).Name != "", true)
		}
	})
}

// The acknowledgement passes a basic.get that is under way, and its subscription ends without a confirmation.
// Only then does the leader hear its majority again. So the order holds even if basic.get waits behind another read.
func TestGetEmptyHidesNoLostAcknowledgement(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[0].channel()
		ch.queue("work")
		ch.queue("empty")
		ch.publish("", "work", "a")
		tag := ch.get("work").Tag
		l := nodes[0].gateway.connections()[0].allChannels()[0]
		holder := must(l.getter("work", l.cachedQueue("work")))
		ch.has("empty")
		nodes[0].isolate(testnet.Link{Silent: true})
		ch.send(method{ID: wire.BasicGet, Queue: "empty"})
		time.Sleep(roundTrip)
		ch.ack(tag)
		time.Sleep(roundTrip)
		_ = holder.Close(t.Context()) // no majority confirms it
		nodes[0].Network().Heal()
		ch.testConn.closedWith(wire.ConnectionForced, "may not be stored")
		equal(t, "the answers", len(ch.replies[ch.number]), 0)
	})
}

// With a limit on the length, basic.get waits for the acknowledgement before it asks.
func TestGetHidesNoLostAcknowledgementOfALimitedQueue(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[0].channel()
		ch.queue("work", "x-max-length", 5)
		ch.publish("", "work", "a")
		tag := ch.get("work").Tag
		nodes[0].isolate(testnet.Link{Silent: true})
		ch.ack(tag)
		ch.send(method{ID: wire.BasicGet, Queue: "work"})
		time.Sleep(roundTrip)
		nodes[0].gateway.connections()[0].clients.abort()
		ch.testConn.closedWith(wire.ConnectionForced, "may not be stored")
	})
}
