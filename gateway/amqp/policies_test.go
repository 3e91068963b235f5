//go:build integration

package amqp

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
)

const toDead = `"dead-letter-exchange":"","dead-letter-routing-key":"dead"`

// workPolicy sets keys for the queues that begin with work. Without keys, it deletes that policy.
func workPolicy(keys string) amqptool.PolicyChange {
	return amqptool.PolicyChange{Name: "work", Pattern: "^work", Definition: json.RawMessage("{" + keys + "}"), Delete: keys == ""}
}

func (n *node) changePolicy(change amqptool.PolicyChange) *amqptool.PolicyPlan {
	return must(amqptool.ChangePolicy(n.T.Context(), n.Connect(), rootHost, change))
}

func (n *node) queueEntry(name string) (q *topology.Queue) {
	equal(n.T, "reading", n.gateway.virtualHost("/").host.Read(func(t *topology.Topology) error {
		q = t.Queue(name)
		return nil
	}), nil)
	return q
}

// The policy is the first entry of its map, so each gateway has an empty cache at the rise of the version.
func TestPolicyReachesLaterQueuesAtEveryGateway(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		equal(t, "action", nodes[0].changePolicy(workPolicy(toDead)).Action, "create")
		equal(t, "a repeat", nodes[1].changePolicy(workPolicy(toDead)).Action, "none")
		dead := nodes[0].channel()
		dead.queue("dead")
		dead.consume("dead")
		for i, n := range nodes {
			ch, name := n.channel(), fmt.Sprint("work", i)
			ch.queue(name)
			ch.queue(name)
			ch.publish("", name, name)
			ch.reject(ch.get(name).Tag, false)
			dead.receive(name)
		}
		m := must(nodes[0].Connect().Map(t.Context(), "amqp-topology", "topology", client.MustExist()))
		equal(t, "the head that release 0.4.0 reads", string(must(m.Get(t.Context(), "head")).Value), "")
	})
}

func TestPolicyPlanCountsWhatALimitRemoves(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		ch.queue("dead")
		ch.publish("", "work", "a", "b", "c", "d")
		equal(t, "confirmations", ch.outcomes(1, 4), "++++")
		n.changePolicy(workPolicy(toDead + `,"max-length":10`))
		limit := workPolicy(`"max-length":1`)
		limit.Operator, limit.DryRun = true, true
		equal(t, "planned", n.changePolicy(limit).Removes, 3)
		equal(t, "after the plan", ch.count("work"), 4)
		limit.DryRun = false
		n.changePolicy(limit)
		eventually(t, "the letters have moved", func() bool { return ch.count("dead") == 3 })
		limit.Delete = true
		n.changePolicy(limit)
		ch.publish("", "work", "e")
		ch.has("work", "d", "e")
		eventually(t, "the audit log has it", func() bool { return n.Audited("policy.set", "amqp/work#") && n.Audited("policy.delete") })
	})
}

func TestPolicyAppliesWhatNeedNotWait(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startShop(t, "")
		ch := n.channel().confirms()
		ch.queue("work")
		ch.queue("dead", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.publish("", "dead", "filler")
		ch.publish("", "work", "letter")
		equal(t, "confirmations", ch.outcomes(1, 2), "++")
		waits := func(keys, why string) {
			t.Helper()
			if got := n.changePolicy(workPolicy(keys)).Waiting; !strings.Contains(fmt.Sprint(got), why) {
				t.Errorf("got %q, want %q", got, why)
			}
		}
		waits(toDead+`,"max-length-bytes":5000`, "only an empty queue")
		ch.reject(ch.get("work").Tag, false)
		time.Sleep(10 * time.Second)
		equal(t, "the limit of the empty queue", n.queueEntry("work").MaxBytes, 5000)
		waits("", "still need their exchange")
		equal(t, "the limit without the policy", n.queueEntry("work").MaxBytes, -1)
		ch.consume("dead")
		ch.ack(ch.receive("filler").Tag)
		ch.ack(ch.receive("letter").Tag)
		eventually(t, "the queue has no policy", func() bool { return n.queueEntry("work").Policy == "" })
	})
}

// The test plays a gateway that dies between its steps, and whose last call arrives again later.
func TestPolicyOfADeadGatewayIsUndone(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, keeper := n.channel(), n.keeper()
		ch.queue("other")
		q := n.queueEntry("other")
		limit := func() error {
			_, err := keeper.ChangeDurable(t.Context(), "amqp", q.DurableName(), client.WithRules(client.Rules{SpareHeld: true, MessageLimit: 1}))
			return err
		}
		equal(t, "marking", n.gateway.virtualHost("/").host.Change(func(e *topology.Editor) error {
			marked := q.WithPolicy(q.Towards(args("x-max-length", 1)))
			marked.Governed = true
			e.PutQueue(*marked)
			return nil
		}), nil)
		listed := must(operator{n.Connect(), t}.try(amqpview.Query{Kind: amqpview.Queues, VHost: "/"})).Queues[0].Policy
		equal(t, "the marks in the list", listed["changing"]+listed["unchanged"], "")
		equal(t, "the second step", limit(), nil)
		n.changePolicy(workPolicy(toDead))
		equal(t, "the late call is refused", errors.Is(limit(), client.ErrInvalidArgument), true)
		ch.publish("", "other", "a", "b")
		ch.has("other", "a", "b")
	})
}

func TestPolicyTakesOverFromAnImport(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel()
		old := map[string]any{"x-max-length": int64(3)}
		n.importsAs("++", importedQueue("work", old), importedQueue("other", old))
		file := []Definition{
			{Kind: KindQueueType, Name: "quorum"},
			{Kind: KindOperatorPolicy, Name: "cap", Key: "^work", Arguments: map[string]any{"max-length": int64(7)}},
			importedQueue("work", map[string]any{"x-max-length": int64(7)}),
		}
		n.importsAs("~+~", file...)
		n.importsAs("===", file...)
		exported := must(amqptool.Export(t.Context(), n.Connect(), &realm.Realm{VirtualHosts: []realm.VirtualHost{rootHost}}, ""))
		equal(t, "the operator policy", exported.Parameters[0].Value.Pattern, "^work")
		equal(t, "the imported values", exported.Policies[0].Pattern, "^(other)$")
		equal(t, "the type", exported.VHosts[0].Metadata["default_queue_type"], "quorum")
		n.changePolicy(amqptool.PolicyChange{Name: "cap", Operator: true, Delete: true})
		equal(t, "the limit of work", n.queueEntry("work").MaxLength, -1)
		equal(t, "the limit of other", n.queueEntry("other").MaxLength, 3)
	})
}

func TestDefaultQueueType(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("old")
		equal(t, "setting", amqptool.SetDefaultQueueType(t.Context(), n.Connect(), rootHost, "quorum"), nil)
		for range 2 {
			ch.queue("old")
			ch.queue("new", "x-delivery-limit", 3)
			ch.queue("chosen", "x-queue-type", "classic")
		}
		for name, want := range map[string]bool{"old": false, "new": true, "chosen": false} {
			equal(t, name, n.queueEntry(name).Quorum, want)
		}
	})
}
