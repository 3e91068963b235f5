//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

var rootHost = realm.VirtualHost{Name: "/"}

// imports plans and imports definitions, and calls done for each step. It returns a sign for each verdict: + creates, ~ changes, = keeps, ! refuses.
func (n *node) imports(done func(), all ...Definition) (signs string, verdicts []Verdict) {
	n.T.Helper()
	c := n.Connect()
	verdicts = must(PlanImport(n.T.Context(), c, rootHost, all))
	var work []Definition
	for i, v := range verdicts {
		switch {
		case v.Refusal != "":
			signs += "!"
		case v.Creates:
			signs, work = signs+"+", append(work, all[i])
		case v.Changes:
			signs, work = signs+"~", append(work, all[i])
		default:
			signs += "="
		}
	}
	if err := Import(n.T.Context(), c, rootHost, work, done); err != nil {
		n.T.Fatal(err)
	}
	return signs, verdicts
}

func (n *node) importsAs(want string, all ...Definition) []Verdict {
	n.T.Helper()
	got, verdicts := n.imports(func() {}, all...)
	if got != want {
		n.T.Fatalf("the plan is %s, want %s: %+v", got, want, verdicts)
	}
	return verdicts
}

func importedQueue(name string, policy map[string]any) Definition {
	return Definition{Kind: "queue", Name: name, Durable: true, Policy: policy}
}

func importedBinding(source, queue string, arguments map[string]any) Definition {
	return Definition{Kind: "binding", Source: source, Name: queue, Type: "queue", Arguments: arguments}
}

func TestImportRoutesByPoliciesAndKeepsDeclarationsEquivalent(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		all := []Definition{
			{Kind: "exchange", Name: "in", Type: "headers", Durable: true, Policy: map[string]any{"alternate-exchange": "amq.fanout"}},
			importedQueue("short", map[string]any{"x-max-length": int64(1), "x-dead-letter-exchange": "amq.fanout"}),
			{Kind: "queue", Name: "rest", Durable: true, Arguments: map[string]any{"x-queue-type": "quorum"}, Policy: map[string]any{"x-queue-type": "quorum"}},
			importedBinding("in", "short", map[string]any{"year": int64(2026), "final": true, "tags": []any{"a"}, "any": nil}),
			importedBinding("amq.fanout", "rest", nil),
		}
		n.importsAs("+++++", all...)
		n.importsAs("=====", all...)
		equal(t, "audited", n.Audited(`"action":"EnsureDurable"`, "short#"), true)

		ch := n.channel().confirms()
		ch.queue("short")
		ch.queue("rest")
		var p wire.Properties
		p.SetHeaders(args("year", 2026, "final", true, "tags", []string{"a"}, "any", "thing"))
		ch.publish("in", "", "unrouted")
		ch.publishWith(method{Exchange: "in"}, p, "old")
		ch.publishWith(method{Exchange: "in"}, p, "new")
		equal(t, "confirmations", ch.outcomes(1, 3), "+++")
		eventually(t, "the dead letter has moved", func() bool { return ch.count("rest") == 2 })
		ch.has("short", "new")
		ch.has("rest", "unrouted", "old")
	})
}

func TestImportedBindingStandsForIntegersOfEveryWidth(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, o := n.channel(), operator{n.Connect(), t}
		ch.queue("q")
		imported, bindings := importedBinding("amq.headers", "q", map[string]any{"x-match": "all", "n": int64(1)}), amqpview.Query{Kind: amqpview.Bindings}
		for _, one := range []wire.Value{{Kind: 'b', Raw: "\x01"}, {Kind: 'I', Raw: "\x00\x00\x00\x01"}, wire.Int(1)} {
			unbind := method{ID: wire.QueueUnbind, Queue: "q", Exchange: "amq.headers", Args: args("x-match", "all", "n", one)}
			n.importsAs("+", imported)
			ch.bind("q", "amq.headers", "", "x-match", "all", "n", one)
			o.sees(bindings, "amq.headers queue q ")
			n.importsAs("=", imported)
			ch.call(unbind)
			o.sees(bindings)

			ch.bind("q", "amq.headers", "", "x-match", "all", "n", one) // now the program is first
			n.imports(func() {}, imported)
			ch.call(unbind)
			o.sees(bindings)
		}
	})
}

func TestImportChangesThePolicyOfABacklog(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("jobs")
		ch.queue("late")
		ch.bind("late", "amq.fanout", "")
		ch.publish("", "jobs", "first")
		equal(t, "confirmations", ch.outcomes(1, 1), "+")
		time.Sleep(2 * time.Second)

		expiring := importedQueue("jobs", map[string]any{"x-message-ttl": int64(1000), "x-dead-letter-exchange": "amq.fanout"})
		n.importsAs("~", expiring)
		n.importsAs("=", expiring)
		eventually(t, "the backlog has become a dead letter", func() bool { return ch.count("late") == 1 })

		n.importsAs("~", importedQueue("jobs", nil))
		ch.publish("", "jobs", "second")
		equal(t, "confirmations", ch.outcomes(2, 2), "+")
		time.Sleep(3 * time.Second)
		synctest.Wait()
		ch.has("jobs", "second")
	})
}

func TestImportRefusesAsTheGatewayDoes(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("taken", "x-max-length", 1)
		ch.exchange("fan", "fanout")
		verdicts := n.importsAs("!!!!!+!!!!",
			Definition{Kind: "exchange", Name: "fan", Type: "topic", Durable: true},
			Definition{Kind: "exchange", Name: "x", Type: "topic", Policy: map[string]any{"alternate-exchange": "perdure:orders"}},
			importedQueue("taken", nil), importedQueue("bad", map[string]any{"x-expires": int64(0)}), importedQueue(strings.Repeat("n", 256), nil),
			importedQueue("good", nil), importedBinding("fan", "good", nil), importedBinding("none", "good", nil),
			importedBinding("amq.match", "good", map[string]any{strings.Repeat("n", 256): nil}), importedBinding("amq.match", "good", map[string]any{"x-match": "a"}))
		for i, says := range []string{
			"inequivalent arg 'type'", "alternate-exchange", "inequivalent arg 'x-max-length'", "x-expires", "255 bytes", "", "is left out", "no exchange 'none'",
			"255 bytes", "x-match",
		} {
			if !strings.Contains(verdicts[i].Refusal, says) {
				t.Errorf("definition %d: %q lacks %q", i, verdicts[i].Refusal, says)
			}
		}
	})
}

// An import owns the durables that wait for their entries. So the sweeper must not take it for a dead gateway, however long it runs.
func TestSlowImportKeepsItsPlace(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		var all []Definition
		for i := range 65 { // more than an import creates at once
			all = append(all, importedQueue(fmt.Sprint("q", i), nil))
		}
		n.imports(func() { time.Sleep(10 * time.Second) }, all...)
		var gateways []string
		v := n.gateway.virtualHost("/")
		<-v.opened
		equal(t, "reading", v.host.Read(func(t *topology.Topology) error {
			for q := range t.AllQueues() {
				gateway := queuename.GatewayOf(queuename.IDOf(q.DurableName()))
				gateways = append(gateways, gateway)
			}
			return nil
		}), nil)
		equal(t, "queues", len(gateways), len(all))
		equal(t, "ids of the import", len(slices.Compact(gateways)), 1)
	})
}

// The policy of the first queue makes its backlog expire. The import then fails at the second one.
func TestImportRoutesLettersBeforePolicies(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		for _, queue := range []string{"work", "refusing"} {
			ch.queue(queue)
			ch.publish("", queue, "old")
		}
		time.Sleep(time.Minute)
		err := Import(t.Context(), n.Connect(), realm.VirtualHost{Name: "/"}, []Definition{
			importedQueue("work", map[string]any{"x-message-ttl": int64(1000), "x-dead-letter-exchange": "letters"}),
			importedQueue("refusing", map[string]any{"x-max-length-bytes": int64(5000), "x-dead-letter-exchange": "letters"}),
			importedQueue("dead", nil),
			{Kind: "exchange", Name: "letters", Type: "fanout"},
			{Kind: "binding", Name: "dead", Type: "queue", Source: "letters"},
		}, func() {})
		equal(t, "the import has failed", err != nil, true)
		ch.consume("dead")
		ch.receive("old")
	})
}
