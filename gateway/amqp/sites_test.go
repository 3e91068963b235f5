//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// recoverAll does what perdure cluster recover does. It returns what the stores lack.
func (n *node) recoverAll() (missing []string) {
	operator, lost := admin.New(n.Connect()), map[string][]*client.LostMessage{}
	must(operator.LostMessages(n.T.Context(), admin.LostQuery{Cluster: "main"}, func(l *client.LostMessage) error {
		lost[l.Store] = append(lost[l.Store], l)
		return nil
	}))
	for store, messages := range lost {
		missing = append(missing, must(operator.RecoverMessages(n.T.Context(), store, messages)).Missing...)
	}
	return missing
}

// The old site has deleted and declared things that the promoted site does not know of.
func TestRecoveryKeepsTopologyOfPromotedSite(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := start(t, 2, func(c *server.Config) { c.Core, _, _ = strings.Cut(c.Core, ",") })
		east, west := nodes[0], nodes[1]
		east.Apply(`realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters: [{name: main, durability: async, sites: [east, west], standby: async}]
amqp: {vhosts: [{name: /, cluster: main}]}
`)
		for _, n := range nodes {
			eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		}
		old := east.channel().confirms()
		old.queue("deleted")
		old.queue("bound")
		old.bind("bound", "amq.direct", "k")
		time.Sleep(3 * time.Second)
		east.isolate(testnet.Link{Cut: true})
		old.call(method{ID: wire.QueueDelete, Queue: "deleted"})
		old.call(method{ID: wire.QueueUnbind, Queue: "bound", Exchange: "amq.direct", Key: "k"})
		for _, queue := range []string{"again", "later"} {
			old.queue(queue)
			old.publish("", queue, "old")
		}
		old.bind(old.call(method{ID: wire.QueueDeclare, Exclusive: true}).Queue, "amq.fanout", "")
		old.bind("again", "amq.fanout", "")
		old.publish("amq.fanout", "", "fanned")
		old.queue("full", "x-max-length", 0, "x-overflow", "reject-publish")
		old.queue("rejecting", deadLettersTo("full")...)
		old.publish("", "rejecting", "letter")
		old.reject(old.get("rejecting").Tag, false)
		old.queue("_undeclared", deadLettersTo("full")...)
		old.publish("", "_undeclared", "orphan")
		old.reject(old.get("_undeclared").Tag, false)
		equal(t, "confirmations", old.outcomes(1, 5), "+++++")
		admin := admin.New(west.Connect())
		eventually(t, "the promotion", func() bool {
			time.Sleep(5 * time.Second)
			_, err := admin.PromoteSite(t.Context(), "west", "shop", false)
			return err == nil
		})
		time.Sleep(10 * time.Second)

		ch := west.channel().confirms()
		for _, queue := range []string{"deleted", "again"} {
			ch.queue(queue)
			ch.publish("", queue, "new")
		}
		equal(t, "confirmations", ch.outcomes(1, 2), "++")
		ch.queue("full")
		ch.queue("rejecting", deadLettersTo("full")...)
		east.Network().Heal()
		time.Sleep(20 * time.Second)
		equal(t, "what the recovery lacks", strings.Join(west.recoverAll(), ", "), "queue later")
		ch.queue("later")
		equal(t, "what its repeat lacks", strings.Join(west.recoverAll(), ", "), "")
		ch.publish("amq.direct", "k", "routed")
		ch.has("bound", "routed")
		ch.has("deleted", "new")
		ch.has("again", "new", "old", "fanned")
		ch.has("later", "old")
		ch.consume("full")
		ch.receive("letter")
		time.Sleep(5 * time.Second)
		ch.queue("_undeclared", deadLettersTo("full")...)
		ch.receive("orphan")
	})
}

// promoted runs lostTail in a site that is cut off, and after in the other one, when that is promoted and the first has returned.
func promoted(t *testing.T, lostTail func(testChannel), after func(*node, testChannel)) {
	promotedFrom(t, func(_ *node, old testChannel) { lostTail(old) }, after)
}

// promotedFrom is promoted with the server of the old site.
func promotedFrom(t *testing.T, lostTail, after func(*node, testChannel)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := start(t, 2, func(c *server.Config) { c.Core, _, _ = strings.Cut(c.Core, ",") })
		east, west := nodes[0], nodes[1]
		east.Apply(`realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters: [{name: main, durability: async, sites: [east, west], standby: async}]
amqp: {vhosts: [{name: /, cluster: main}]}
`)
		for _, n := range nodes {
			eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
		}
		old := east.channel().confirms()
		time.Sleep(3 * time.Second)
		east.isolate(testnet.Link{Cut: true})
		lostTail(east, old)
		admin := admin.New(west.Connect())
		eventually(t, "the promotion", func() bool {
			time.Sleep(5 * time.Second)
			_, err := admin.PromoteSite(t.Context(), "west", "shop", false)
			return err == nil
		})
		time.Sleep(10 * time.Second)
		east.Network().Heal()
		time.Sleep(20 * time.Second)
		after(west, west.channel())
	})
}

func TestRecoveredLetterWaitsForItsRoute(t *testing.T) {
	testtier.Long(t)
	promoted(t, func(old testChannel) {
		old.queue("full", "x-max-length", 0, "x-overflow", "reject-publish")
		old.queue("work", deadLettersTo("full")...)
		old.publish("", "work", "letter")
		equal(old.t, "confirmation", old.outcomes(1, 1), "+")
		old.reject(old.get("work").Tag, false)
	}, func(west *node, ch testChannel) {
		west.recoverAll()
		for _, step := range []func(){
			func() { ch.queue("work") },
			func() { ch.call(method{ID: wire.QueueDelete, Queue: "work"}) },
			func() { ch.queue("work", deadLettersTo("full")...) },
			func() { ch.queue("full") },
		} {
			step()
			time.Sleep(5 * time.Second)
		}
		time.Sleep(time.Minute) // until the gateway looks for new dead-letter buffers
		ch.has("full", "letter")
	})
}

func TestRecoveredLetterOfServerNamedQueueStays(t *testing.T) {
	testtier.Long(t)
	promoted(t, func(old testChannel) {
		old.queue("full", "x-max-length", 0, "x-overflow", "reject-publish")
		name := old.queue("", deadLettersTo("full")...).Queue
		old.publish("", name, "letter")
		equal(old.t, "confirmation", old.outcomes(1, 1), "+")
		old.reject(old.get(name).Tag, false)
	}, func(west *node, ch testChannel) {
		west.recoverAll()
		time.Sleep(time.Minute)
		waiting := 0
		for _, err := range west.Connect().Browse(ch.t.Context(), "amqp") {
			if waiting++; err != nil {
				ch.t.Fatal(err)
			}
		}
		equal(ch.t, "waiting letters", waiting, 1)
	})
}

func TestRecoveryNamesWhatItLeavesOut(t *testing.T) {
	testtier.Long(t)
	for _, shared := range []bool{false, true} {
		t.Run(fmt.Sprint("shared with a named queue: ", shared), func(t *testing.T) {
			promoted(t, func(old testChannel) {
				old.bind(old.queue("").Queue, "amq.fanout", "")
				if shared {
					old.bind(old.queue("named").Queue, "amq.fanout", "")
				}
				old.publish("amq.fanout", "", "event")
				equal(old.t, "confirmation", old.outcomes(1, 1), "+")
			}, func(west *node, ch testChannel) {
				report := must(admin.New(west.Connect()).LostMessages(ch.t.Context(), admin.LostQuery{Cluster: "main"}, func(*client.LostMessage) error { return nil }))
				if notes := strings.Join(report.Notes, "; "); !strings.Contains(notes, "whose names a server chose") {
					ch.t.Errorf("the notes are: %s", notes)
				}
			})
		})
	}
}
