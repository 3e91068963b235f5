//go:build integration

package amqp

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

var slashHost = realm.VirtualHost{Name: "/", MaxMessageSize: 1 << 20}

// moves checks how many messages a move has moved, and the beginnings of its leftovers, such as "2 held".
func (n *node) moves(what amqptool.Moving, moved uint64, left ...string) *amqptool.Moved {
	n.T.Helper()
	r, err := amqptool.Move(n.T.Context(), n.Connect(), slashHost, what)
	begins := func(l amqptool.Leftover, want string) bool {
		return strings.HasPrefix(fmt.Sprint(l.Messages, " ", l.Why), want)
	}
	if err != nil || r.Messages != moved || !slices.EqualFunc(r.Left, left, begins) {
		n.T.Errorf("got %+v and %v, want %d moved and %q", r, err, moved, left)
	}
	return r
}

// stock declares a queue, and gives it messages.
func (ch testChannel) stock(queue string, bodies ...string) {
	ch.queue(queue)
	ch.publish("", queue, bodies...)
	ch.awaitCount(queue, len(bodies))
}

func (ch testChannel) awaitCount(queue string, want int) {
	ch.t.Helper()
	eventually(ch.t, fmt.Sprint(queue, " has ", want), func() bool { return ch.count(queue) == want })
}

func countedBodies(n, size int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("%0*d", size, i))
	}
	return bodies
}

func TestMoveReturnsLettersToTheirQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.stock("parked", "never died")
		for _, q := range []string{"a", "b", "gone"} {
			ch.queue(q, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "parked")
			ch.bind(q, "amq.topic", "#")
		}
		ch.publishWith(method{Exchange: "amq.topic", Key: "order.new"}, wire.Properties{Present: wire.HasMessageID, MessageID: "m1"}, "order")
		for _, q := range []string{"a", "b", "gone"} {
			ch.reject(ch.get(q).Tag, false)
		}
		ch.awaitCount("parked", 4)
		ch.call(method{ID: wire.QueueDelete, Queue: "gone"})

		n.moves(amqptool.Moving{From: "parked", DiedIn: "b"}, 1)
		ch.has("a")
		for _, dry := range []bool{true, false} {
			n.moves(amqptool.Moving{From: "parked", DryRun: dry}, 1, "1 the header x-death names no queue", `1 queue "gone" does not exist`)
		}
		r := ch.get("a")
		equal(t, "the message", fmt.Sprintln(r.Exchange, r.Key, r.props.MessageID, r.marked()), "amq.topic order.new m1 order\n")
		equal(t, "its last death", r.props.Headers.Get("x-last-death-queue"), wire.String("a"))
		ch.has("b", "order")
		ch.has("parked", "never died", "order")
	})
}

func TestMoveChooses(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.stock("from", "1", "2", "3", "4", "5")
		ch.queue("to", "x-max-priority", 3)
		ch.publishWith(method{Key: "from"}, wire.Properties{Present: wire.HasHeaders | wire.HasPriority, Headers: args("task", 47110815), Priority: 2}, "task")
		ch.awaitCount("from", 6)
		plan := n.moves(amqptool.Moving{From: "from", To: "to", Count: 4, DryRun: true}, 4)
		n.moves(amqptool.Moving{From: "from", To: "to", IDs: []message.ID{plan.Until + 99, plan.Until - 1}}, 1, "1 the queue has no such")
		n.moves(amqptool.Moving{From: "from", To: "to", Count: 1}, 1)
		n.moves(amqptool.Moving{From: "from", To: "to", Search: "routing"}, 0)
		n.moves(amqptool.Moving{From: "from", To: "to", Search: "TASK: 4711"}, 1)
		n.moves(amqptool.Moving{From: "from", To: "to", Until: plan.Until, Lineage: plan.Lineage}, 2)
		for says, what := range map[string]amqptool.Moving{
			`no queue "x"`: {From: "x"}, `no queue "y"`: {From: "from", To: "y"}, `no queue "x#tej7m2ec6e-1"`: {From: "x#tej7m2ec6e-1"}, "already": {From: "from", To: "from"},
			"browse again": {From: "from", To: "to", Lineage: plan.Lineage + 1},
		} {
			if _, err := amqptool.Move(t.Context(), n.Connect(), slashHost, what); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("%+v: %v", what, err)
			}
		}
		ch.has("to", "task", "3", "1", "2", "4")
		ch.has("from", "5")
	})
}

func TestMoveCountsOnlyReadyMessages(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.stock("from", "held", "1", "2")
		ch.queue("to")
		ch.get("from")
		n.moves(amqptool.Moving{From: "from", To: "to", Count: 1}, 1)
		ch.has("to", "1")
	})
}

func TestMovePushesNothingOut(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, bodies := n.channel(), countedBodies(5, 1000)
		for i, limit := range [][]any{
			{"x-max-length", 3}, {"x-max-length", 3, "x-overflow", "reject-publish"},
			{"x-max-length-bytes", 3000}, {"x-max-length-bytes", 3000, "x-overflow", "reject-publish"},
		} {
			from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
			ch.queue(to, limit...)
			ch.publish("", to, "old")
			ch.stock(from, bodies...)
			n.moves(amqptool.Moving{From: from, To: to}, 2, `3 queue "`+to+`" is full`)
			n.moves(amqptool.Moving{From: from, To: to}, 0, `3 queue "`+to+`" is full`)
			ch.has(to, "old", bodies[0], bodies[1])
			ch.has(from, bodies[2:]...)
		}
		ch.stock("from", "1")
		for _, zero := range []string{"x-max-length", "x-message-ttl"} {
			ch.queue(zero, zero, 0)
			n.moves(amqptool.Moving{From: "from", To: zero}, 0, `1 queue "`+zero+`" would keep nothing`)
		}

		ch.queue("contested", "x-max-length", 7)
		ch.stock("a", bodies...)
		ch.stock("b", bodies...)
		var movers sync.WaitGroup
		c := n.Connect()
		for _, from := range []string{"a", "a", "b"} {
			movers.Go(func() { must(amqptool.Move(t.Context(), c, slashHost, amqptool.Moving{From: from, To: "contested"})) })
		}
		movers.Wait()
		equal(t, "after moves at once", fmt.Sprint(ch.count("contested"), ch.count("a")+ch.count("b")), "7 3")
	})
}

// Another queue shares the bodies, so each copy needs new room.
func TestMoveContinuesInAFullVirtualHost(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.Apply(shop(1, ", byte_limit: 1MiB"))
		ch := n.channel()
		for _, q := range []string{"from", "other"} {
			ch.queue(q)
			ch.bind(q, "amq.fanout", "")
		}
		ch.queue("to")
		ch.publish("amq.fanout", "", countedBodies(8, 100_000)...)
		ch.awaitCount("from", 8)
		n.moves(amqptool.Moving{From: "from", To: "to"}, 8)
		equal(t, "messages", ch.count("to"), 8)
	})
}

func TestMoveEmptiesTheQueueThatHasFilledItsVirtualHost(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.Apply(shop(1, ", byte_limit: 16KiB"))
		ch := n.channel().confirms()
		ch.fanned("full", refusesAbove(10)...)
		ch.queue("other")
		ch.queue("work", expiresTo("amq.fanout")...)
		ch.publish("", "work", numbers(0, 150)...)
		n.hasLetters("work", "from 140")
		r := n.moves(amqptool.Moving{From: "full", To: "other"}, 10)
		equal(t, "warnings", fmt.Sprint(r.Warnings), `[further dead letters (140) wait for room in queue "full"; repeat the move for them]`)
	})
}

func TestMoveStopsAtADeletedTarget(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.stock("from", countedBodies(3, 600_000)...) // a step each
		ch.queue("to")
		deletion := func(uint64) { ch.call(method{ID: wire.QueueDelete, Queue: "to"}) }
		n.moves(amqptool.Moving{From: "from", To: "to", Progress: deletion}, 1, `2 queue "to" was deleted`)
		equal(t, "messages", ch.count("from"), 2)
	})
}

func TestMoveWarnsOfMessagesThatExpire(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("from")
		ch.queue("aside")
		ch.publishWith(method{Key: "from"}, wire.Properties{Present: wire.HasExpiration, Expiration: "60000"}, "1")
		ch.awaitCount("from", 1)
		for _, dry := range []bool{true, false} {
			r := n.moves(amqptool.Moving{From: "from", To: "aside", DryRun: dry}, 1)
			equal(t, "warnings", fmt.Sprint(r.Warnings), `[messages have the property expiration, and queue "aside" deletes each when that time has passed again]`)
		}
	})
}

// With its old x-death, the gateway would drop the letter on its second way through the queue second.
func TestMovedLetterMayDieAgain(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("parked")
		for from, to := range map[string]string{"first": "second", "second": "parked"} {
			ch.queue(from, "x-message-ttl", 200, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", to)
		}
		ch.publish("", "first", "1")
		ch.awaitCount("parked", 1)
		r := n.moves(amqptool.Moving{From: "parked", To: "first"}, 1)
		equal(t, "warnings", fmt.Sprint(r.Warnings), `[queue "first" dead-letters the messages that wait in it for 200ms]`)
		ch.awaitCount("parked", 1)
	})
}

func TestMoveBesideConsumers(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		n, ch := nodes[0], nodes[0].channel()
		ch.stock("from", "1", "2", "3")
		ch.queue("to")
		ch.qos(2, false)
		ch.consume("from")
		ch.receive("1", "2")
		n.moves(amqptool.Moving{From: "from", To: "to"}, 1, "2 held")
		for _, service := range []string{"main-2", "main-3"} { // a new leader does not know the holders at first
			must(admin.New(n.Connect()).LeadCluster(t.Context(), "main", service))
			n.moves(amqptool.Moving{From: "from", To: "to"}, 0, "2 held")
		}
		ch.has("to", "3")

		other := n.channel()
		other.stock("from", countedBodies(500, 3)...)
		var mover sync.WaitGroup
		mover.Go(func() {
			must(amqptool.Move(t.Context(), n.Connect(), slashHost, amqptool.Moving{From: "from", To: "to"}))
			other.publish("", "from", "end")
		})
		consumed := 0
		ch.ackAll()
		for r := ch.next(); r.body != "end"; r = ch.next() {
			consumed++
			ch.ack(r.Tag)
		}
		mover.Wait()
		equal(t, "consumed and moved", consumed+ch.count("to"), 500)
	})
}

// The leader falls silent at each moment of a step. The count stays exact, also if only the answer is lost.
func TestMoveCountsAcrossLeaders(t *testing.T) {
	testtier.Long(t)
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		n := nodes[0]
		ch, admin := n.channel(), admin.New(n.Connect())
		ch.stock("0", countedBodies(12, 100_000)...) // two steps
		ch.queue("1")
		for round := range 10 {
			eventually(t, "s2 leads", func() bool {
				_, err := admin.LeadCluster(t.Context(), "main", "main-2")
				return err == nil
			})
			var fault sync.WaitGroup
			cut := sync.OnceFunc(func() {
				fault.Go(func() {
					time.Sleep(time.Duration(round)*time.Millisecond + time.Millisecond/2)
					n.Network().Set(testnet.Around("s2"), testnet.Link{Silent: true})
				})
			})
			to := fmt.Sprint((round + 1) % 2)
			n.moves(amqptool.Moving{From: fmt.Sprint(round % 2), To: to, Progress: func(uint64) { cut() }}, 12)
			fault.Wait()
			n.Network().Set(testnet.Around("s2"), testnet.Link{})
			ch.awaitCount(to, 12)
		}
	})
}

func TestMoveNeedsAnAdministrator(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.Apply(strings.Replace(g.definition, "  users:\n", `  users:
    - {name: reader, allow: [{may: [read-realm]}, {may: [browse, publish, subscribe], endpoints: [amqp]}]}
    - {name: operator, allow: [{may: [administer], clusters: [main]}, {may: [browse], endpoints: [amqp]}]}
`, 1), g.options...)
		ch := g.channel(g.as("cook"))
		ch.stock("from", "1", "2")
		ch.queue("to")
		for user, want := range map[string]error{"reader": client.ErrPermissionDenied, "root": client.ErrPermissionDenied, "operator": nil} {
			c := g.Connect(client.WithCredentials(client.Token(g.token(user, time.Hour))))
			if _, err := amqptool.Move(t.Context(), c, slashHost, amqptool.Moving{From: "from", To: "to"}); !errors.Is(err, want) {
				t.Errorf("%s: %v", user, err)
			}
		}
		g.audited(`"operator"`, "MoveMessages", "durable from#", "to durable to#", "2 moved", `"done"`)
	})
}
