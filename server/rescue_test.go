package server

import (
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// A cluster may lose its majority once more while it still loads the state with which its
// epoch begins. Then the next epoch begins with the same state, and not with what the cluster
// has loaded so far.
func TestMajorityIsLostDuringTheLoad(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	c := n.realm.view().Clusters[0]
	const saved = "a state that is not there yet"
	r, err := n.realm.submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved, Replicas: c.Replicas(), Suspended: true}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the next epoch begins", func() bool {
		c = n.realm.view().Clusters[0]
		h := n.find(c.ID, c.Services[0].ReplicaID)
		return c.Epoch == 1 && h != nil && h.running() && h.group.Leads()
	})
	if _, err := n.reconciler.end(n.ctx(), &c, c.Services[0].ReplicaID); err != nil {
		t.Fatal(err)
	}
	n.until("another epoch begins", func() bool { return n.realm.view().Clusters[0].Epoch == 2 })
	if c := n.realm.view().Clusters[0]; c.StateHash != saved || !c.Suspended {
		t.Errorf("the next epoch begins with state %q, want %q, and suspended is %v", c.StateHash, saved, c.Suspended)
	}
}

// A server deletes the copies of earlier epochs, and none that its view of the realm is too
// old to know.
func TestOutdatedCopies(t *testing.T) {
	t.Parallel()
	const id = 20
	s := &Server{engines: &engines{there: map[realm.Durability]map[uint64]bool{realm.Sync: {}}}, seats: &seats{taken: map[[2]uint64]uint64{
		{id, 2}: 16384, {id, 5}: 1<<48 | 16384, {id, 9}: 2<<48 | 16385,
	}}}
	for _, number := range []uint64{2, 4, 5, 8, 16384, 16385, 16386} {
		s.engines.there[realm.Sync][copyID(id, number)] = true
	}
	c := &catalog.ClusterView{ID: id, Epoch: 1, Services: []catalog.ServiceView{{ReplicaID: 4}, {ReplicaID: 5}, {ReplicaID: 6}}}
	want := []uint64{copyID(id, 2), copyID(id, 5), copyID(id, 16386)}
	if got := s.outdated(realm.Sync, c); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("%d are outdated, want %d", got, want)
	}
}

// A definition may delete the last store of a cluster before the cluster has loaded the state with
// which its epoch begins. The realm must not wait for that load.
func TestEpochWithoutStoresBegins(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a"))
	_, _, saved := n.save(&perdurepb.SaveClusterRequest{Cluster: "main", Online: true, ToServer: true})
	n.apply("realm: test\nclusters: [{name: main, durability: async, services: [{name: main-1, server: s1}]}]\n")
	c := n.realm.view().Clusters[0]
	r, err := n.realm.submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved.StateHash, Replicas: c.Replicas()}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the epoch has begun", func() bool {
		c := n.realm.view().Clusters[0]
		return c.Epoch == 1 && c.StateHash == ""
	})
	if old := n.states.Old()["main"]; !slices.ContainsFunc(old, func(f states.OldState) bool { return f.SetAside && f.Messages == 1 }) {
		t.Errorf("the epoch has begun before its state was set aside: %+v", old)
	}
}
