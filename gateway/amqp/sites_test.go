package amqp

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// recoverAll does what perdure cluster recover does. It returns what the stores lack.
func (n *node) recoverAll() (missing []string) {
	admin, lost := n.Connect().Admin(), map[string][]*client.LostMessage{}
	must(admin.LostMessages(n.T.Context(), client.LostQuery{Cluster: "main"}, func(l *client.LostMessage) error {
		lost[l.Store] = append(lost[l.Store], l)
		return nil
	}))
	for store, messages := range lost {
		missing = append(missing, must(admin.RecoverMessages(n.T.Context(), store, messages)).Missing...)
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
			eventually(t, "the door has the virtual host", func() bool { return n.door.virtualHost("/") != nil })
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
		equal(t, "confirmations", old.outcomes(1, 4), "++++")
		admin := west.Connect().Admin()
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
	})
}
