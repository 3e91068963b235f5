//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// lead makes the server with an index the leader of the cluster.
func lead(nodes []*node, index int) {
	n := nodes[index]
	admin := admin.New(n.Connect())
	eventually(n.T, n.Config.Name+" leads", func() bool {
		_, err := admin.LeadCluster(n.T.Context(), "main", fmt.Sprint("main-", index+1))
		return err == nil
	})
}

// isolate sets the links between a server and the other servers. Its clients still reach it.
func (n *node) isolate(link testnet.Link) {
	name := n.Config.Name
	n.Network().Set(func(from, to string) bool { return from != "test" && to != "test" && (from == name) != (to == name) }, link)
}

// crash ends a server so that its gateway cannot tidy up.
func (n *node) crash() {
	n.isolate(testnet.Link{Cut: true})
	n.Kill()
}

func numbers(first, count int) (bodies []string) {
	for i := range count {
		bodies = append(bodies, strconv.Itoa(first+i))
	}
	return bodies
}

// exists reports whether a queue exists. It does not count as a use, because the queue is only bound.
func (ch testChannel) exists(queue string) bool {
	r := ch.try(method{ID: wire.QueueBind, Queue: queue, Exchange: "amq.direct", Key: "exists"})
	if r.ID == wire.ChannelClose {
		ch.send(method{ID: wire.ChannelCloseOK})
		ch.call(method{ID: wire.ChannelOpen})
	}
	return r.Code != wire.NotFound
}

// The cache of the publisher's gateway lags by a slow link, so only its read of the head can make the route right.
func TestConfirmedBindingRoutesAtAnotherGateway(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		binder, publisher := nodes[0].channel(), nodes[2].channel().confirms()
		nodes[0].Network().Set(testnet.OneWay("s1", "s3"), testnet.Link{Latency: 50 * time.Millisecond})
		for i, name := range numbers(0, 4) {
			first := uint64(2*i + 1)
			binder.exchange(name, "direct")
			binder.queue(name)
			binder.bind(name, name, "k")
			publisher.publish(name, "k", "bound")
			equal(t, "confirmation", publisher.outcomes(first, first), "+")
			binder.call(method{ID: wire.QueueUnbind, Queue: name, Exchange: name, Key: "k"})
			publisher.publishWith(method{Exchange: name, Key: "k", Mandatory: true}, wire.Properties{}, "unbound")
			equal(t, "the returned message", publisher.expect(wire.BasicReturn).body, "unbound")
			equal(t, "confirmation", publisher.outcomes(first+1, first+1), "+")
			binder.has(name, "bound")
		}
		directReply(t, nodes[1], nodes[2])
	})
}

func TestGatewaysDeclareOneQueueAtOnce(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		var channels []testChannel
		for _, n := range nodes {
			channels = append(channels, n.channel().confirms())
		}
		for _, ch := range channels {
			ch.send(method{ID: wire.QueueDeclare, Queue: "one", NoWait: true})
			ch.publish("", "one", "m")
			ch.send(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		}
		var codes []wire.Code
		for _, ch := range channels {
			equal(t, "confirmation", ch.outcomes(1, 1), "+")
			var r reply
			ch.await(&r, wire.QueueDeclareOK)
			codes = append(codes, r.Code)
		}
		if slices.Sort(codes); !slices.Equal(codes, []wire.Code{0, wire.ResourceLocked, wire.ResourceLocked}) {
			t.Errorf("the exclusive declarations have the codes %d", codes)
		}
		nodes[0].channel().has("one", "m", "m", "m")
		nodes[0].awaitDurables(2)
	})
}

// awaitDurables waits until the virtual host has so many durables for queues.
func (n *node) awaitDurables(want int) {
	n.T.Helper()
	admin := admin.New(n.Connect())
	eventually(n.T, fmt.Sprint("there are ", want, " durables"), func() bool {
		count := 0
		for _, err := range admin.Durables(n.T.Context(), "amqp", "") {
			if count++; err != nil {
				return false
			}
		}
		return count == want
	})
}

// Each round has publishes, a transaction and dead letters under way when the leader changes.
func TestChangeOfLeaderDisturbsNothing(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		publisher, tx, holder, rejecter := nodes[1].channel().confirms(), nodes[2].channel(), nodes[2].channel(), nodes[1].channel()
		for _, queue := range []string{"stream", "held", "tx-a", "tx-b", "dead"} {
			publisher.queue(queue)
		}
		publisher.queue("doomed", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
		holder.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		holder.publish("", "held", "a", "b")
		holder.consume("held")
		holder.receive("a", "b")
		tx.call(method{ID: wire.TxSelect})
		rejecter.consume("doomed")
		const each = 20
		changes := []func(){func() { lead(nodes, 2) }, func() { lead(nodes, 0) }, nodes[0].crash}
		for round, change := range changes {
			bodies := numbers(round*each, each)
			rejecter.publish("", "doomed", bodies...)
			last := rejecter.receive(bodies...).Tag
			tx.publish("", "tx-a", bodies[0])
			tx.publish("", "tx-b", bodies[0])
			done := make(chan struct{})
			go func() {
				defer close(done)
				time.Sleep(5 * time.Millisecond)
				change()
			}()
			tx.send(method{ID: wire.TxCommit})
			for i, body := range bodies {
				publisher.publish("", "stream", body)
				rejecter.reject(last-each+1+uint64(i), false)
				time.Sleep(time.Millisecond)
			}
			<-done
			tx.expect(wire.TxCommitOK)
			equal(t, "confirmations", publisher.outcomes(uint64(round*each+1), uint64(round*each+each)), strings.Repeat("+", each))
			eventually(t, "the dead letters have moved", func() bool {
				for rejecter.listen(10 * time.Millisecond); len(rejecter.replies[rejecter.number]) > 0; { // a rejection under way may be lost
					again := rejecter.next()
					equal(t, "redelivered", again.Redelivered, true)
					rejecter.reject(again.Tag, false)
				}
				return publisher.count("dead") >= (round+1)*each
			})
		}
		all := numbers(0, len(changes)*each)
		time.Sleep(10 * time.Second) // the sweeper must not take the consumers of the living gateways
		publisher.has("stream", all...)
		publisher.has("tx-a", "0", "20", "40")
		publisher.has("tx-b", "0", "20", "40")
		var dead []int
		for range publisher.count("dead") {
			dead = append(dead, must(strconv.Atoi(publisher.get("dead").body)))
		}
		slices.Sort(dead)
		equal(t, "the dead letters", fmt.Sprint(dead), fmt.Sprint(all))
		holder.ackAll()
		equal(t, "the exclusive queue exists", holder.exists("own"), true)
		equal(t, "further deliveries", len(holder.replies[holder.number])+len(rejecter.replies[rejecter.number]), 0)
		holder.close()
		publisher.has("held")
	})
}

func TestOwnershipAcrossGateways(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		first, second, third := nodes[0].channel(), nodes[1].channel(), nodes[2].channel()
		first.queue("single", "x-single-active-consumer", true)
		tag := first.consume("single")
		second.consume("single")
		third.consume("single")
		third.publish("", "single", "a", "b", "c")
		first.receive("a", "b", "c")
		first.ackAll()
		first.call(method{ID: wire.BasicCancel, Consumer: tag})
		third.publish("", "single", "d", "e")
		second.ack(second.receive("d").Tag)
		second.receive("e")
		third.quiet()
		second.close()
		third.receive("e*")

		first.queue("sole")
		tag = first.call(method{ID: wire.BasicConsume, Queue: "sole", Exclusive: true}).Consumer
		other := nodes[1].channel()
		other.refused(method{ID: wire.BasicConsume, Queue: "sole"}, wire.AccessRefused, "in exclusive use")
		first.call(method{ID: wire.BasicCancel, Consumer: tag})
		other.consume("sole")
		first.refused(method{ID: wire.BasicConsume, Queue: "sole", Exclusive: true}, wire.AccessRefused, "in exclusive use")

		other.call(method{ID: wire.QueueDeclare, Queue: "quorum", Durable: true, Args: args("x-queue-type", "quorum")})
		for range 2 {
			other.call(method{ID: wire.BasicConsume, Queue: "quorum", Exclusive: true})
		}

		first.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
		neighbour := nodes[2].channel()
		for _, id := range []wire.ID{wire.QueueDeclare, wire.BasicConsume, wire.BasicGet, wire.QueuePurge, wire.QueueDelete, wire.QueueBind} {
			neighbour.refused(method{ID: id, Queue: "own", Exchange: "amq.direct"}, wire.ResourceLocked, "exclusive access")
		}
		first.close()
		equal(t, "the exclusive queue exists after its connection", neighbour.exists("own"), false)
	})
}

// A gateway that is cut off keeps its clients for some seconds. It must send them nothing, while another gateway takes over what it has owned.
func TestGatewayIsLost(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"dies", "dies as the leader", "is cut off"} {
		t.Run(how, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, map[string]int{"dies as the leader": 2}[how])
				owner, heir := nodes[2].channel(), nodes[1].channel()
				owner.queue("single", "x-single-active-consumer", true)
				owner.queue("sole")
				owner.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
				owner.call(method{ID: wire.QueueDeclare, Queue: "temporary", AutoDelete: true})
				owner.consume("single")
				owner.consume("temporary")
				owner.call(method{ID: wire.BasicConsume, Queue: "sole", Exclusive: true})
				heir.consume("single")
				heir.publish("", "single", "a")
				owner.receive("a")
				if nodes[2].isolate(testnet.Link{Silent: true}); how != "is cut off" {
					nodes[2].crash()
				}
				heir.publish("", "single", "b")
				got := []string{heir.next().body, heir.next().body}
				slices.Sort(got)
				equal(t, "the deliveries of the next consumer", fmt.Sprint(got), "[a b]")
				heir.call(method{ID: wire.BasicConsume, Queue: "sole", Exclusive: true})
				equal(t, "the exclusive queue exists", heir.exists("own"), false)
				nodes[0].awaitDurables(2)
				equal(t, "the queue with auto-delete exists", heir.exists("temporary"), false)
				if how != "is cut off" {
					return
				}
				nodes[2].Network().Heal()
				owner.closedWith(wire.ConnectionForced, "cut off")
				if slices.ContainsFunc(owner.replies[owner.number], func(r reply) bool { return r.ID == wire.BasicDeliver }) {
					t.Errorf("the former consumer has got %v", owner.replies[owner.number])
				}
				again := nodes[2].channel()
				again.call(method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true})
				time.Sleep(5 * time.Second)
				equal(t, "the new exclusive queue exists", again.exists("own"), true)
			})
		})
	}
}

// The active gateway moves dead letters and expires queues. Whichever gateway dies, another one continues.
func TestWorkOutlivesEachGateway(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for victim := range 3 {
		t.Run(fmt.Sprint("s", victim+1), func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				ch, bodies := nodes[(victim+1)%3].channel(), numbers(0, 600)
				ch.queue("dead")
				ch.queue("doomed", "x-message-ttl", 1000, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
				ch.queue("unused", "x-expires", 2000)
				ch.publish("", "doomed", bodies...)
				ch.consume("dead")
				got := []string{ch.next().body}
				nodes[victim].crash()
				for len(got) < len(bodies) {
					got = append(got, ch.next().body)
				}
				eventually(t, "the queue has expired", func() bool { return !ch.exists("unused") })
				ch.listen(20 * time.Second)
				ch.quiet()
				slices.Sort(got)
				slices.Sort(bodies)
				equal(t, "each letter has come once", slices.Equal(got, bodies), true)
			})
		})
	}
}
