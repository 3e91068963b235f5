package server

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
)

// A cluster of one service changes its durability. Then a copy appears in the old engine, as if
// the server had been down when the old replica left. The next process deletes it.
func TestDurabilityOfOneServiceChanges(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	old := n.all()[0]
	n.apply(strings.Replace(testRealm, "durability: async", "durability: memory", 1))
	n.until("the old replica has left", func() bool {
		all := n.all()
		return len(all) == 1 && all[0].durability == realm.Memory && all[0].group.Leads()
	})
	opened, err := n.messages.Resolve(n.ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})
	if err != nil || opened.GetDurability() != perdurepb.Durability_DURABILITY_MEMORY {
		t.Errorf("the endpoint has %v: %v", opened, err)
	}
	if there, err := n.engines.exists(realm.Async, old.copy); there || err != nil {
		t.Errorf("the old copy is still there: %v, %v", there, err)
	}
	if err := n.engines.create(realm.Async, newCopy{old.copy, old.id, []uint64{old.id}}); err != nil {
		t.Fatal(err)
	}
	next := &reconciler{server: n.Server}
	next.tidy(n.realm.view(), n.all())
	if copies := n.engines.of(realm.Async, old.cluster); len(copies) > 0 {
		t.Errorf("these copies stay: %v", copies)
	}
	if copies := n.engines.of(realm.Memory, old.cluster); !slices.Equal(copies, []uint64{n.all()[0].copy}) {
		t.Errorf("the service has the copies %v", copies)
	}
}

// A server that knows only an earlier view keeps the copies of later services.
func TestTidyWithAnOldView(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	v := n.realm.view()
	later := newCopy{copyID(v.Clusters[0].ID, 9), 9, []uint64{1}}
	if err := n.engines.create(realm.Async, later); err != nil {
		t.Fatal(err)
	}
	(&reconciler{server: n.Server}).tidy(v, n.all())
	if there, err := n.engines.exists(realm.Async, later.id); !there || err != nil {
		t.Errorf("the copy of a later service is gone: %v", err)
	}
}
