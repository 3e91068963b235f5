//go:build integration

package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

func mentions(t *testing.T, texts []string, want string) {
	t.Helper()
	if !strings.Contains(strings.Join(texts, "\n"), want) {
		t.Errorf("got %q, want %q", texts, want)
	}
}

func TestPolicyPlanFollowsDeadLetters(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work", "x-dead-letter-exchange", "amq.fanout")
		ch.queue("parked")
		ch.publish("", "work", "a", "b", "c")
		equal(t, "confirmations", ch.outcomes(1, 3), "+++")
		limit := workPolicy(`"max-length":1`)
		limit.DryRun = true
		mentions(t, n.changePolicy(limit).Warnings, "to no queue")
		ch.bind("parked", "amq.fanout", "")
		equal(t, "warnings with a target that has no limit", len(n.changePolicy(limit).Warnings), 0)
		limit.Pattern = ".*"
		mentions(t, n.changePolicy(limit).Warnings, `queue "parked" gets dead letters`)
	})
}

// The deadline moves through all steps of a change, on the virtual clock.
func TestStoredPolicyIsNeverReportedAsNotDone(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().queue("other")
		c, doubts := n.Connect(), 0
		n.slowLine(50 * time.Millisecond)
		for i := range 40 {
			change := workPolicy(`"max-length":1`)
			change.Name = fmt.Sprint("p", i)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*37*time.Millisecond)
			_, err := amqptool.ChangePolicy(ctx, c, rootHost, change)
			cancel()
			if errors.Is(err, client.ErrOutcomeUnknown) {
				doubts++
				continue
			}
			for _, p := range must(amqptool.Policies(t.Context(), c, rootHost)).Policies {
				if err != nil && p.Name == change.Name {
					t.Errorf("%s is stored, and its error is %v", p.Name, err)
				}
			}
		}
		equal(t, "a deadline has met a commit", doubts > 0, true)
	})
}

func TestPoliciesSpareDirectReplies(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true})
		limit := workPolicy(`"max-length":1`)
		limit.Pattern = ".*"
		equal(t, "changed queues", n.changePolicy(limit).Queues, 0)
		n.channel().call(method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true})
		equal(t, "queues with the policy", must(amqptool.Policies(t.Context(), n.Connect(), rootHost)).Policies[0].Queues, 0)
	})
}

func TestLostSettingsAreNamed(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.changePolicy(workPolicy(`"max-length":1`))
		e := topology.New("/").Edit("old", func() string { return "old-1" })
		rest := Definition{Kind: KindPolicy, Name: "rest", Arguments: map[string]any{"alternate-exchange": "amq.fanout"}}
		equal(t, "the settings", putPolicies(e, rest, Definition{Kind: KindQueueType, Name: "quorum"}), nil)
		equal(t, "the exchange", e.DeclareExchange(topology.Exchange{Name: "orders", Type: "direct", Durable: true}), nil)
		old := admin.LostTopology{Store: "amqp-topology", Entries: e.Finish(), CutOff: map[string]bool{}}
		losses := func() *amqptool.Definitions {
			d, _, err := amqptool.Losses(t.Context(), n.Connect(), &realm.Realm{VirtualHosts: []realm.VirtualHost{rootHost}}, []admin.LostTopology{old})
			return must(d, err)
		}
		equal(t, "notes if nothing was cut off", len(losses().LeftOut), 0)
		for key := range old.Entries {
			old.CutOff[key] = true
		}
		d := losses()
		mentions(t, d.LeftOut, "policy queue-type quorum")
		mentions(t, d.LeftOut, `policy "work" of virtual host "/" is in force`)
		if len(d.Policies) != 1 {
			t.Fatalf("got %+v, want one policy", d.Policies)
		}
		equal(t, "the values of the exchange", d.Policies[0].Pattern+string(d.Policies[0].Definition), `^(orders)${"alternate-exchange":"amq.fanout"}`)
	})
}

func TestOnlyAnImportComparesTheArgumentsOfAType(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		for _, c := range []struct{ kind, key, old, other string }{
			{"x-delayed-message", "x-delayed-type", "direct", "topic"},
			{"x-consistent-hash", "hash-header", "a", "b"},
			{"x-consistent-hash", "hash-property", "message_id", "timestamp"},
		} {
			d := Definition{Kind: "exchange", Name: c.key, Type: c.kind, Arguments: map[string]any{c.key: c.old}}
			n.importsAs("+", d)
			ch.exchange(c.key, c.kind, c.key, c.other)
			n.importsAs("=", d)
			d.Arguments[c.key] = c.other
			_, verdicts := n.imports(func() {}, d)
			mentions(t, []string{verdicts[0].Refusal}, "inequivalent arg '"+c.key)
		}
	})
}
