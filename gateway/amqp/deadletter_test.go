//go:build integration

package amqp

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

func refusesAbove(n int) []any { return []any{"x-max-length", n, "x-overflow", "reject-publish"} }

// expiresTo returns the arguments of a queue whose messages soon go to an exchange.
func expiresTo(exchange string) []any {
	return []any{"x-message-ttl", 100, "x-dead-letter-exchange", exchange}
}

// keeping declares a queue with at-least-once.
func (ch testChannel) keeping(name, exchange string) {
	ch.t.Helper()
	pairs := append(expiresTo(exchange), "x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once")
	ch.call(method{ID: wire.QueueDeclare, Queue: name, Durable: true, Args: args(pairs...)})
}

// fanned declares a queue, and binds it to amq.fanout.
func (ch testChannel) fanned(name string, pairs ...any) {
	ch.t.Helper()
	ch.queue(name, pairs...)
	ch.bind(name, "amq.fanout", "")
}

// worksOff consumes and acknowledges exactly these messages.
func (n *node) worksOff(queue string, bodies ...string) {
	n.T.Helper()
	ch := n.channel()
	ch.consume(queue)
	for _, body := range bodies {
		ch.ack(ch.receive(body).Tag)
	}
	time.Sleep(2 * time.Second)
	synctest.Wait()
	ch.quiet()
	ch.close()
}

// hasLetters waits a moment, and compares those counts of a queue's letters that are not 0.
func (n *node) hasLetters(queue, want string) {
	n.T.Helper()
	time.Sleep(7 * time.Second)
	h := n.gateway.virtualHost("/").host
	var q *topology.Queue
	h.View(func(t *topology.Topology) { q = t.Queue(queue) })
	c := must(h.WaitingLetters(n.T.Context()))[q.ID]
	got := strings.Split(fmt.Sprintf("from %d, unrouted %d, for %d, doomed %d, dropped %d", c.From, c.Unrouted, c.For, c.Doomed, q.DroppedLetters), ", ")
	got = slices.DeleteFunc(got, func(count string) bool { return strings.HasSuffix(count, " 0") })
	equal(n.T, "the letters of "+queue, strings.Join(got, ", "), want)
}

func TestLettersWaitForEachTargetInOrder(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, bodies := n.channel(), numbers(0, 60)
		ch.fanned("few", refusesAbove(3)...)
		ch.fanned("small", "x-max-length-bytes", 10, "x-overflow", "reject-publish")
		ch.fanned("open")
		for i, body := range bodies { // more sources than one read takes
			source := fmt.Sprint("source", i%20)
			ch.queue(source, "x-dead-letter-exchange", "amq.fanout")
			ch.publish("", source, body)
			ch.reject(ch.get(source).Tag, false)
			time.Sleep(50 * time.Millisecond)
		}
		n.worksOff("open", bodies...)
		n.hasLetters("few", "for 57, doomed 57")
		n.hasLetters("source19", "from 6")
		n.worksOff("few", bodies...)
		n.worksOff("small", bodies...)
		time.Sleep(15 * time.Second)
		n.awaitDurables(23)
	})
}

func TestNewLetterPassesNoWaitingOne(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.fanned("full", refusesAbove(1)...)
		ch.queue("work", "x-dead-letter-exchange", "amq.fanout")
		ch.publish("", "work", "first", "second", "third")
		ch.reject(ch.get("work").Tag, false)
		ch.reject(ch.get("work").Tag, false)
		n.hasLetters("work", "from 1")
		third := ch.get("work")
		ch.call(method{ID: wire.QueuePurge, Queue: "full"})
		ch.reject(third.Tag, false)
		n.worksOff("full", "second", "third")
	})
}

func TestWaitingLettersCauseNoWrites(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), admin.New(n.Connect())
		entries := func() uint64 {
			time.Sleep(20 * time.Second)
			before := must(admin.Status(t.Context())).Clusters[0].Services[0].Applied
			time.Sleep(time.Minute)
			return must(admin.Status(t.Context())).Clusters[0].Services[0].Applied - before
		}
		ch.fanned("few", refusesAbove(1)...)
		ch.fanned("small", "x-max-length-bytes", 1000, "x-overflow", "reject-publish")
		ch.queue("work", expiresTo("amq.fanout")...)
		ch.keeping("kept", "missing")
		idle := entries()
		ch.publish("", "work", numbers(0, 1000)...)
		ch.publish("", "kept", numbers(0, 1000)...)
		if waiting := entries(); waiting > idle+10 {
			t.Errorf("the log has got %d entries in a minute, and %d without letters", waiting, idle)
		}
	})
}

func TestLettersWithoutRoute(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, many := n.channel(), numbers(0, 700)
		ch.keeping("kept", "later")
		ch.bind("kept", "amq.fanout", "")
		ch.fanned("plain", expiresTo("later")...)
		ch.publish("amq.fanout", "a", many...)
		ch.publish("amq.fanout", "b", "behind")
		n.hasLetters("plain", "dropped 701")
		n.hasLetters("kept", "from 701, unrouted 701")
		ch.exchange("later", "direct")
		ch.queue("b")
		ch.bind("b", "later", "b")
		n.hasLetters("kept", "from 700, unrouted 700")
		n.worksOff("b", "behind")
		ch.call(method{ID: wire.QueuePurge, Queue: "kept"})
		ch.call(method{ID: wire.QueueDelete, Queue: "kept"})
		time.Sleep(time.Minute)
		ch.queue("a", refusesAbove(100)...)
		ch.bind("a", "later", "a")
		n.worksOff("a", many...)
	})
}

func TestDeletedTargetOfWaitingLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.fanned("full", refusesAbove(0)...)
		ch.fanned("open")
		ch.keeping("kept", "amq.fanout")
		ch.queue("plain", expiresTo("amq.fanout")...)
		ch.publish("", "kept", "k1", "k2")
		time.Sleep(time.Second)
		ch.publish("", "plain", "p")
		n.hasLetters("full", "for 3, doomed 1")
		n.channel().refused(method{ID: wire.QueueDelete, Queue: "full", IfEmpty: true}, wire.PreconditionFailed, "not empty")
		ch.call(method{ID: wire.QueueDelete, Queue: "full"})
		n.hasLetters("plain", "dropped 1")
		n.hasLetters("kept", "from 2, unrouted 2")
		ch.fanned("full")
		n.worksOff("full", "k1", "k2")
		n.worksOff("open", "k1", "k2", "p")
	})
}

func TestLettersOfDeletedTargetTakeItsReplacement(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.fanned("full", refusesAbove(0)...)
		ch.queue("work", expiresTo("amq.fanout")...)
		ch.publish("", "work", "1", "2")
		n.hasLetters("work", "from 2")
		ch.fanned("larger")
		ch.call(method{ID: wire.QueueDelete, Queue: "full"})
		n.worksOff("larger", "1", "2")
	})
}

// The gateway that moves the letters is at a follower in some of the rounds.
func TestWaitingLettersCountForByteLimit(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		n, bodies := nodes[0], numbers(0, 150)
		n.Apply(shop(3, ", byte_limit: 16KiB"))
		admin := admin.New(n.Connect())
		for _, leader := range []string{"main-1", "main-2"} {
			eventually(t, leader+" leads", func() bool {
				_, err := admin.LeadCluster(t.Context(), "main", leader)
				return err == nil
			})
			ch := n.channel().confirms()
			ch.fanned("full", refusesAbove(10)...)
			ch.queue("work", expiresTo("amq.fanout")...)
			ch.publish("", "work", bodies...) // as letters, they take far more than the limit and its reserve
			n.hasLetters("work", "from 140")
			ch.publish("", "work", "late")
			ch.on(0).expect(wire.ConnectionBlocked)
			n.worksOff("full", append(bodies, "late")...)
		}
	})
}

func TestNextGatewayContinuesWaitingLetters(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch := nodes[0].channel()
		ch.fanned("full", refusesAbove(2)...)
		ch.queue("work", expiresTo("amq.fanout")...)
		ch.publish("", "work", numbers(0, 10)...)
		nodes[0].hasLetters("work", "from 8")
		active := slices.IndexFunc(nodes, func(n *node) bool { return n.gateway.virtualHost("/").host.Moved.Load() > 0 })
		ch.close()
		nodes[active].Kill()
		n := nodes[(active+1)%3]
		n.channel().publish("", "work", "later")
		n.hasLetters("work", "from 9")
		n.worksOff("full", append(numbers(0, 10), "later")...)
	})
}

func TestPurgeOfALetterThatNeverFits(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), admin.New(n.Connect())
		ch.fanned("small", "x-max-length-bytes", 1000, "x-overflow", "reject-publish")
		ch.queue("work", expiresTo("amq.fanout")...)
		ch.publish("", "work", strings.Repeat("x", 1001), "next")
		n.hasLetters("work", "from 2")
		for d, err := range admin.Durables(t.Context(), "amqp", "letters:work:small:") {
			must(admin.PurgeDurable(t.Context(), "amqp", must(d, err).Name, d.FirstID))
		}
		n.hasLetters("work", "")
		n.worksOff("small", "next")
	})
}

func TestRefusingQueuesShareOneBody(t *testing.T) {
	for _, confirms := range []bool{false, true} {
		t.Run(fmt.Sprint("confirms: ", confirms), func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ch := n.channel()
				for i := range 40 { // the id of one queue begins that of another
					ch.fanned(fmt.Sprint(`"#`, i), refusesAbove(1+i%3)...)
				}
				if confirms {
					ch.confirms()
				}
				ch.publish("amq.fanout", "", numbers(0, 4)...)
				if confirms {
					equal(t, "confirmations", ch.outcomes(1, 4), "+---")
				}
				ch.count(`"#0`)
				equal(t, "stored messages", must(n.Connect().Admin().Store(t.Context(), "amqp")).LastID, 3)
				for i := range 40 {
					ch.has(fmt.Sprint(`"#`, i), numbers(0, 1+i%3)...)
				}
			})
		})
	}
}

func TestAckStored(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		c, ctx := n.Connect(), t.Context()
		browse := func(opts ...client.BrowseOption) (list []client.Stored) {
			for s, err := range c.Browse(ctx, "orders", opts...) {
				list = append(list, must(s, err))
			}
			return list
		}
		must(c.Tx().Publish("orders", &message.Message{}, &message.Message{}).Commit(ctx))
		second := browse(client.OfDurable("kitchen"))[1]
		must(c.Tx().AckStored(second).Commit(ctx))
		equal(t, "pending messages", len(browse(client.OfDurable("kitchen"))), 1)
		_, err := c.Tx().AckStored(second).Commit(ctx)
		equal(t, "a repeat is a conflict", errors.Is(err, client.ErrConflict), true)
		_, err = c.Tx().AckStored(browse()...).Commit(ctx)
		equal(t, "it needs a durable", errors.Is(err, client.ErrInvalidArgument), true)
	})
}
