//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// The test plays a newer gateway, which raises the version while this one runs. In the end the topology has no version, as one of release 0.4.0.
func TestUnknownVersionOfTopology(t *testing.T) {
	t.Parallel()
	for name, newer := range map[string]struct {
		value, says string
		deletesHead bool
	}{
		"newer":          {string(args("version", topology.Version+1)), "understands only up to version", false},
		"without a head": {string(args("version", topology.Version+1)), "understands only up to version", true},
		"malformed":      {"two", "no readable version", false},
	} {
		t.Run(name, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ctx, c, ch, idle := t.Context(), n.keeper(), n.channel().confirms(), n.channel()
				ch.queue("dead")
				ch.queue("unused", "x-expires", 2000)
				ch.queue("delay", "x-message-ttl", 2000, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")
				ch.publish("", "delay", "letter")
				equal(t, "confirmation", ch.outcomes(1, 1), "+")
				m := must(c.Map(ctx, "amqp-topology", "topology", client.MustExist()))
				equal(t, "the stored version", string(must(m.Get(ctx, "v/format")).Value), "\x07versionl\x00\x00\x00\x00\x00\x00\x00\x01")

				tx := c.Tx().Put(m, topology.VersionKey, []byte(newer.value))
				if newer.deletesHead {
					tx.Delete(m, "head")
				} else {
					tx.Put(m, "head", []byte("raised"))
				}
				must(tx.Commit(ctx))
				last := must(c.Admin().Store(ctx, "amqp-topology")).LastID
				ch.publish("", "dead", "not routed")
				ch.closedWith(wire.ConnectionForced, newer.says)
				idle.closedWith(wire.ConnectionForced, newer.says)
				_, planning := PlanImport(ctx, c, realm.VirtualHost{Name: "/"}, nil)
				_, listing := n.gateway.answerQuery(ctx, []byte(`{"kind": "queues", "limit": 10}`))
				for _, err := range []error{planning, listing, DeleteQueue(ctx, c, "/", "dead#tej7m2ec6e-1")} {
					if !strings.Contains(fmt.Sprint(err), newer.says) {
						t.Errorf("a command ends with %v, want %q", err, newer.says)
					}
				}
				time.Sleep(10 * time.Second)
				synctest.Wait()
				equal(t, "the last change", must(c.Admin().Store(ctx, "amqp-topology")).LastID, last)
				equal(t, "waiting letters", must(c.Admin().Durable(ctx, "amqp-letters", "letters")).Pending, 1)
				g := must(c.Group(ctx, "amqp-topology", "amqp-topology"))
				equal(t, "the newer gateway is the active one", g.State().Active(), true)
				equal(t, "leaving", g.Leave(ctx), nil)

				must(c.Tx().Put(m, "head", []byte("lowered")).Delete(m, topology.VersionKey).Commit(ctx))
				eventually(t, "the gateway serves again", func() bool { return n.gateway.virtualHost("/").unreadable() == nil })
				ch = n.channel()
				ch.consume("dead")
				ch.receive("letter")
				ch.quiet()
			})
		})
	}
}
