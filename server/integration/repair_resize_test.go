//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A cluster of one service changes its durability. Then a copy appears in the old engine, as if
// the server had been down when the old replica left. The next process deletes it.
func TestDurabilityOfOneServiceChanges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDurabilityOfOneServiceChanges)
}

func testDurabilityOfOneServiceChanges(t *testing.T) {
	n := start(t, testRealm)
	old := n.Services.All()[0]
	n.apply(strings.Replace(testRealm, "durability: async", "durability: memory", 1))
	n.until("the old replica has left", func() bool {
		all := n.Services.All()
		return len(all) == 1 && all[0].Durability == realm.Memory && all[0].Group.Leads()
	})
	opened, err := n.messages.Resolve(n.ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})
	if err != nil || opened.GetDurability() != perdurepb.Durability_DURABILITY_MEMORY {
		t.Errorf("the endpoint has %v: %v", opened, err)
	}
	if there, err := n.Engines.Exists(realm.Async, old.Copy); there || err != nil {
		t.Errorf("the old copy is still there: %v, %v", there, err)
	}
	if err := n.Engines.Create(realm.Async, datadir.NewCopy{ID: old.Copy, Replica: old.Replica, Voters: []uint64{old.Replica}}); err != nil {
		t.Fatal(err)
	}
	n.firstPass(n.Services.All()...)
	if copies := n.Engines.Of(realm.Async, old.Cluster); len(copies) > 0 {
		t.Errorf("these copies stay: %v", copies)
	}
	if copies := n.Engines.Of(realm.Memory, old.Cluster); !slices.Equal(copies, []uint64{n.Services.All()[0].Copy}) {
		t.Errorf("the service has the copies %v", copies)
	}
}

// A server that knows only an earlier view keeps the copies of later services.
func TestTidyWithAnOldView(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTidyWithAnOldView)
}

func testTidyWithAnOldView(t *testing.T) {
	n := start(t, testRealm)
	v := n.Realm.View()
	later := datadir.NewCopy{ID: datadir.CopyID(v.Clusters[0].ID, 9), Replica: 9, Voters: []uint64{1}}
	if err := n.Engines.Create(realm.Async, later); err != nil {
		t.Fatal(err)
	}
	n.firstPass(n.Services.All()...)
	if there, err := n.Engines.Exists(realm.Async, later.ID); !there || err != nil {
		t.Errorf("the copy of a later service is gone: %v", err)
	}
}

// firstPass does the repairs of the first pass after a start, beside those of the server.
func (n *node) firstPass(list ...*hosted.Member) *repair.Repairer {
	rp := &repair.Repairer{Options: n.Repair.Options}
	rp.Pass(n.ctx(), n.Realm.View(), list)
	return rp
}
