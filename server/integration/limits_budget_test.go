//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// costly returns a matcher of 1,000 steps, which every message of one kind reaches.
func costly(kind string) string {
	text := `{"kind":"` + kind + `","z":{"not":[1,2,3]}`
	for i := range 61 {
		text += fmt.Sprintf(`,"f%d":{"not":{"like":"*.*.*.*.*.*.*.*.*.*.*.*.*.x"}}`, i)
	}
	return text + `,"y":{"not":{"like":"*.*.*.*.*.*.*.*.*.x"}}}`
}

const budgetRealm = `
realm: test
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, endpoint: true, durables: [LISTED]}
      - {name: payroll, endpoint: true}
`

// listing returns budgetRealm with so many costly durables.
func listing(count int) string {
	var listed []string
	for i := range count {
		listed = append(listed, fmt.Sprintf("{name: listed%d, type: shared, matcher: '%s'}", i, costly("sale")))
	}
	return strings.Replace(budgetRealm, "LISTED", strings.Join(listed, ", "), 1)
}

func (n *node) ensureMatching(ctx context.Context, endpoint, name, matcher string) error {
	_, err := n.admin.EnsureDurable(ctx, &perdurepb.SubscribeOpen{Endpoint: endpoint, Durable: name, Matcher: matcher})
	return err
}

// matchingWarnings returns the warnings about matchers of the status, and of the plan for a document.
func (n *node) matchingWarnings(document string) (status, plan string) {
	for _, w := range must(n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})).GetClusters()[0].GetWarnings() {
		if strings.Contains(w, "matchers") {
			status += w
		}
	}
	for _, w := range must(n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(document)})).GetWarnings() {
		if strings.Contains(w.GetMessage(), "matchers") {
			plan += w.GetMessage()
		}
	}
	return status, plan
}

func TestMatchersHaveABudget(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMatchersHaveABudget)
}

func testMatchersHaveABudget(t *testing.T) {
	n := start(t, listing(8))
	ctx := n.ctx()
	for _, name := range []string{"a", "b", "b"} {
		if err := n.ensureMatching(ctx, "orders", name, costly("sale")); err != nil {
			t.Fatal(err)
		}
	}
	refused := wantReason(t, n.ensureMatching(ctx, "orders", "c", costly("sale")), perdurepb.Reason_REASON_INVALID_ARGUMENT)
	if text := refused.GetMessage(); !strings.Contains(text, "store orders") || !strings.Contains(text, "11000 steps") || !strings.Contains(text, "delete durables") {
		t.Error(text)
	}
	for _, c := range [][3]string{{"orders", "refunds", costly("refund")}, {"orders", "all", ""}, {"payroll", "c", costly("sale")}} {
		if err := n.ensureMatching(ctx, c[0], c[1], c[2]); err != nil {
			t.Error(err)
		}
	}
	change := func(name string) error {
		return second(n.admin.ChangeDurable(ctx, &perdurepb.ChangeDurableRequest{Endpoint: "orders", Durable: name, Matcher: costly("sale")}))
	}
	if text := wantReason(t, change("all"), perdurepb.Reason_REASON_INVALID_ARGUMENT).GetMessage(); !strings.Contains(text, "all was not changed") {
		t.Error(text)
	}
	if err := change("a"); err != nil {
		t.Errorf("with the same matcher: %v", err)
	}
	if status, plan := n.matchingWarnings(listing(8)); status+plan != "" {
		t.Errorf("within the budget: %s%s", status, plan)
	}
	if _, plan := n.matchingWarnings(listing(9)); !strings.Contains(plan, "subscribers have created") {
		t.Errorf("with a further listed durable: %q", plan)
	}
	_, err := n.admin.PlanRealm(ctx, &perdurepb.PlanRealmRequest{Document: []byte(listing(11))})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID)
	_, err = n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(listing(11))})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID)

	must(n.admin.DeleteDurable(ctx, &perdurepb.DeleteDurableRequest{Store: "orders", Durable: "a"}))
	if err := n.ensureMatching(ctx, "orders", "c", costly("sale")); err != nil {
		t.Errorf("after a deletion: %v", err)
	}
}

func TestCommandsHaveABudget(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCommandsHaveABudget)
}

func testCommandsHaveABudget(t *testing.T) {
	n := start(t, listing(0))
	ctx, c := n.ctx(), must(n.connectTo(n.ClientAddr()))
	defer c.Close(ctx)
	ms := slices.Repeat([]*message.Message{{}}, 17000)
	must(c.TxOnce("early").Publish("orders", ms...).Commit(ctx))
	n.apply(listing(10))
	p := must(c.Publisher(ctx, "orders"))
	if _, err := p.PublishBatch(ctx, ms); !errors.Is(err, client.ErrBatchTooLarge) || !strings.Contains(err.Error(), "at most 16384") {
		t.Errorf("a batch: %v", err)
	}
	if _, err := c.Tx().Publish("payroll", ms[0]).Publish("orders", ms...).Commit(ctx); !errors.Is(err, client.ErrBatchTooLarge) {
		t.Errorf("a transaction: %v", err)
	}
	if receipts, err := c.TxOnce("early").Publish("orders", ms...).Commit(ctx); err != nil || !receipts[0].Duplicate {
		t.Errorf("the repeat of a stored transaction: %v", err)
	}
	must(p.PublishBatch(ctx, ms[:16384]))
	must(c.Tx().Publish("payroll", ms...).Publish("orders", ms[:16384]...).Commit(ctx))
	var futures []client.Future
	for _, m := range slices.Repeat(ms, 3) { // the publisher's own batches always fit
		futures = append(futures, p.PublishAsync(ctx, m))
	}
	for _, f := range futures {
		must(f.Wait(ctx))
	}
}

// A first definition may exceed the budget, as the durables of an earlier version may.
func TestDurablesBeyondTheBudgetKeepWorking(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDurablesBeyondTheBudgetKeepWorking)
}

func testDurablesBeyondTheBudgetKeepWorking(t *testing.T) {
	n := start(t, listing(12))
	n.apply(listing(11))
	if status, plan := n.matchingWarnings(listing(11)); !strings.Contains(status, "store orders cost too much") || !strings.Contains(plan, "11000 steps") {
		t.Errorf("the status has %q, and the plan %q", status, plan)
	}
	for name, matcher := range map[string]string{"listed0": costly("sale"), "refunds": `{"kind":"refund"}`} {
		if err := n.ensureMatching(n.ctx(), "orders", name, matcher); err != nil {
			t.Error(err)
		}
	}
	wantReason(t, n.ensureMatching(n.ctx(), "orders", "sales", `{"kind":"sale"}`), perdurepb.Reason_REASON_INVALID_ARGUMENT)
}

// The links are slow, so the leader gets all requests before it has applied the first.
func TestConcurrentDurablesShareTheBudget(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testConcurrentDurablesShareTheBudget)
}

func testConcurrentDurablesShareTheBudget(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(replace(t, listing(0), "{name: main-1, server: s1}", "{name: a, server: s1}, {name: b, server: s2}, {name: c, server: s3}"))
	n := leader(t, nodes)
	n.until("the first durable is created", func() bool { return n.ensureMatching(n.ctx(), "orders", "first", costly("sale")) == nil })
	for _, other := range nodes {
		if other != n {
			networkOf(t).Set(testnet.Around(other.config.Name), testnet.Link{Latency: 20 * time.Millisecond})
		}
	}
	var created atomic.Int32
	var creating sync.WaitGroup
	ctx := n.ctx()
	for i := range 30 {
		creating.Go(func() {
			if n.ensureMatching(ctx, "orders", fmt.Sprint("d", i), costly("sale")) == nil {
				created.Add(1)
			}
		})
	}
	if creating.Wait(); created.Load() != 9 {
		t.Errorf("%d further durables were created, and the budget has room for 9", created.Load())
	}
}
