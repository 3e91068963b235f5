//go:build integration

package integration

import (
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

const classRealm = `
realm: test
clusters:
  - name: main
    durability: async
    suspend_grace: 20ms
    services: [{name: main-1, server: s1}]
    stores:
      - {name: flights, durables: [{name: audit, type: standard}]}
      - {name: prices, durability: memory, durables: [{name: audit, type: standard}]}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
  - {name: prices, store: prices, default_durable: audit}
`

// A definition that gives a store another storage class is refused if the copy could fail or lose
// something. The old part keeps the store until it is copied.
func TestClassChangeIsRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClassChangeIsRefused)
}

func testClassChangeIsRefused(t *testing.T) {
	n := start(t, classRealm)
	apply := func(document string) error {
		_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})
		return err
	}
	refused := func(document, why string) {
		t.Helper()
		if e := wantReason(t, apply(document), perdurepb.Reason_REASON_NOT_SUSPENDED); !strings.Contains(e.Message, why) {
			t.Errorf("%s, want %q", e.Message, why)
		}
	}
	p := n.mustPublisher("flights")
	p.stored(1, 1, bodies("a"))
	moved := replace(t, classRealm, "name: flights, durables", "name: flights, durability: memory, durables")
	refused(moved, "run perdure cluster suspend main, then apply the definition")
	plan, err := n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(moved)})
	if err != nil || len(plan.GetWarnings()) != 1 || !strings.Contains(plan.GetWarnings()[0].GetMessage(), "cannot be applied now") {
		t.Errorf("plan %v, %v", plan, err)
	}
	n.suspend()
	refused(replace(t, moved, "prices, durability: memory", "prices"), "change one after the other")
	refused(replace(t, moved, "[{name: audit, type: standard}]", "[{name: audit, type: standard}, {name: more, type: standard}]"), "loses durables")
	refused(replace(t, replace(t, moved, "      - {name: prices, durability: memory, durables: [{name: audit, type: standard}]}\n", ""), "  - {name: prices, store: prices, default_durable: audit}\n", ""),
		"also deletes clusters[main].stores[prices]")
	refused(replace(t, moved, "durability: async", "durability: sync"), "change these before or after that")

	if err := apply(moved); err != nil {
		t.Fatal(err)
	}
	n.resume()
	// The old session continues in the new part.
	q, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "flights", Session: p.opened.Session, StoreId: p.opened.StoreId, Epoch: p.opened.Epoch})
	if err != nil || q.opened.LastSequence != 1 || q.opened.Durability != perdurepb.Durability_DURABILITY_MEMORY {
		t.Fatalf("the session continues with %v, %v", q, err)
	}
	n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(1)
}
