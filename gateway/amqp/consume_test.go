//go:build integration

package amqp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// changeLeaders moves the leader and cuts it off, in turns, until ctx ends. It never cuts off the first server.
func changeLeaders(ctx context.Context, nodes []*node, operator *client.Client, seed uint64) {
	random, network := rand.New(rand.NewPCG(seed, 1)), nodes[0].Network()
	for ctx.Err() == nil {
		at := random.IntN(len(nodes))
		_, err := admin.New(operator).LeadCluster(ctx, "main", fmt.Sprint("main-", at+1)) // a server that was cut off may be behind
		time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
		if err == nil && at > 0 && random.IntN(2) == 0 {
			network.Set(testnet.Around(nodes[at].Config.Name), testnet.Link{Silent: true})
			time.Sleep(4 * time.Second)
			network.Heal()
		}
	}
}

// While leaders change, a message comes again only if its consumer has given it back, and no acknowledgement is lost.
func TestSettlementsOutliveLeaders(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testtier.Size(1, 20)) {
		for _, mode := range []string{"consumer", "channel", "transaction", "get"} {
			t.Run(fmt.Sprint(mode, "-", seed), func(t *testing.T) {
				onSeveral(t, 3, func(t *testing.T, nodes []*node) { settleUnderFaults(t, nodes, mode, seed) })
			})
		}
	}
}

func settleUnderFaults(t *testing.T, nodes []*node, mode string, seed uint64) {
	const messages, prefetch = 120, 5
	ch, random := nodes[0].channel(), rand.New(rand.NewPCG(seed, 0))
	ch.queue("jobs")
	due := map[string]bool{} // the messages that the queue may deliver
	for i := range messages {
		due[fmt.Sprint(i)] = true
		ch.publish("", "jobs", fmt.Sprint(i))
	}
	ch.qos(prefetch, mode == "channel")
	next, tag := func() reply { return ch.get("jobs") }, ""
	if mode != "get" {
		next, tag = ch.next, ch.consume("jobs")
	}
	if mode == "transaction" {
		ch.call(method{ID: wire.TxSelect})
	}

	ctx, stop := context.WithCancel(t.Context())
	var faults sync.WaitGroup
	defer faults.Wait()
	defer stop()
	admin := nodes[0].Connect()
	faults.Go(func() { changeLeaders(ctx, nodes, admin, seed) })
	for held := []reply(nil); len(due)+len(held) > 0; {
		for len(held) < prefetch && len(due) > 0 {
			r := next()
			if !due[r.body] {
				t.Fatalf("message %s has come twice", r.body)
			}
			delete(due, r.body)
			held = append(held, r)
		}
		time.Sleep(time.Duration(random.IntN(20)) * time.Millisecond)
		at := random.IntN(len(held))
		if r := held[at]; random.IntN(5) == 0 {
			due[r.body] = true
			ch.reject(r.Tag, true)
		} else {
			ch.ack(r.Tag)
		}
		if held = slices.Delete(held, at, at+1); mode == "transaction" {
			ch.call(method{ID: wire.TxCommit})
		}
		if mode == "channel" && random.IntN(10) == 0 { // the limit also counts the messages of the cancelled consumer
			ch.call(method{ID: wire.BasicCancel, Consumer: tag})
			tag = ch.consume("jobs")
		}
	}
	ch.call(method{ID: wire.ChannelClose})
	stop()
	faults.Wait()
	if left := ch.replies[ch.number]; len(left) > 0 {
		t.Errorf("further messages have come: %v", left)
	}
	for d, err := range admin.Admin().Durables(t.Context(), "amqp", "") {
		equal(t, "pending messages", must(d, err).Pending, 0)
	}
}

// A standard durable has one subscriber. A subscription that the client has finished with must not keep the next one waiting.
func TestStandardDurableIsFreeAfterEachMethod(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		const ledger = "perdure:orders/ledger"
		for _, n := range nodes {
			ch := n.channel()
			other := ch.testConn.channel()
			ch.publish("perdure:orders", "", "a")
			equal(t, "messages", ch.count(ledger), 1)
			other.has(ledger, "a")
			other.call(method{ID: wire.ChannelClose})

			ch.qos(1, false)
			ch.publish("perdure:orders", "", "b", "c")
			tag := ch.consume(ledger)
			b := ch.receive("b")
			ch.call(method{ID: wire.BasicCancel, Consumer: tag})
			ch.ack(b.Tag)
			ch.has(ledger, "c")
			ch.close()
		}
	})
}

// Celery raises the limit of its running consumer for each task with a countdown, and without the flag global.
func TestCeleryRaisesItsLimit(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		for _, n := range nodes {
			ch, queue := n.channel(hello{properties: args("product", "py-amqp")}), n.Config.Name
			ch.queue(queue)
			ch.publish("", queue, slices.Repeat([]string{"a"}, 30)...)
			ch.qos(1, false)
			ch.consume(queue)
			ch.receive("a")
			for limit := uint16(2); limit <= 20; limit++ {
				ch.send(method{ID: wire.BasicQos, Prefetch: limit})
				equal(t, "the first reply", ch.expect(wire.BasicQosOK, wire.BasicDeliver).ID, wire.BasicQosOK)
				ch.expect(wire.BasicQosOK, wire.BasicDeliver)
			}
			ch.qos(19, false)
			ch.ack(1)
			ch.quiet()
			equal(t, "waiting messages", ch.count(queue), 10)
		}
	})
}

func TestDurableTellsFailedDeliveries(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.publish("perdure:orders", "", "a")
		for _, want := range []wire.Value{{}, wire.Int(1), wire.Int(2)} {
			r := ch.get("perdure:orders/kitchen")
			equal(t, "x-delivery-count", r.props.Headers.Get("x-delivery-count"), want)
			ch.reject(r.Tag, true)
		}
	})
}

// Many libraries close the channel when a handler fails, and keep the connection with its other consumers.
func TestMessageThatClosesChannelsReachesItsLimit(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		idle := n.channel()
		idle.queue("dead")
		idle.queue("jobs", "x-queue-type", "quorum", "x-delivery-limit", 2, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
		idle.consume("dead")
		idle.publish("", "jobs", "poison")
		for failed := range int64(3) {
			ch := idle.testConn.channel()
			ch.consume("jobs")
			count, _ := ch.next().props.Headers.Get("x-delivery-count").Int()
			equal(t, "x-delivery-count", count, failed)
			ch.call(method{ID: wire.ChannelClose})
		}
		idle.receive("poison")
	})
}

// The gateway stores the acknowledgements that it has read, even if the socket ends while the cluster has no leader.
func TestAcknowledgementsOutliveTheirSocket(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch := nodes[0].channel()
		must(admin.New(nodes[0].Connect()).LeadCluster(t.Context(), "main", "main-2"))
		ch.queue("jobs")
		ch.publish("", "jobs", "a", "b", "c")
		ch.consume("jobs")
		ch.receive("a", "b", "c")
		nodes[0].Network().Set(testnet.Around("s2"), testnet.Link{Silent: true})
		ch.ack(1)
		ch.ack(3)
		_ = ch.Close() // it never fails

		next := nodes[2].channel()
		next.consume("jobs")
		next.receive("b*")
		next.listen(time.Minute)
		next.quiet()
	})
}
