package catalog_test

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

func replicas(g *group) []uint64 { return g.View().Cluster("main").Replicas() }

func TestLosslessEpochNeedsItsLevel(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Found{RealmID: realmID, Core: []catalog.CoreServer{{Name: "s1"}, {Name: "s2"}, {Name: "s3"}}}.Encode())
	g.define(demo)
	form := func(lossless bool) []uint64 {
		c := g.View().Cluster("main")
		g.must(catalog.FormAgain{Cluster: c.ID, Epoch: c.Epoch + 1, Replicas: replicas(g), Lossless: lossless}.Encode())
		return g.View().Cluster("main").LosslessSeats
	}
	if seats := form(true); len(seats) > 0 {
		t.Errorf("below the level: %v", seats)
	}
	g.must(catalog.Raise{To: catalog.LevelLossless}.Encode())
	if seats := form(true); !slices.Equal(seats, []uint64{4, 5, 6}) {
		t.Errorf("at the level: %v", seats)
	}
	if seats := form(false); len(seats) > 0 {
		t.Errorf("after a loss: %v", seats)
	}
}

func TestFormAgain(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Found{RealmID: realmID, Core: []catalog.CoreServer{{Name: "s1"}, {Name: "s2"}, {Name: "s3"}}}.Encode())
	g.define(demo)
	c := g.View().Cluster("main")
	g.must(catalog.Claim{Cluster: c.ID, Replica: 1, Server: 1, Tag: 7}.Encode())

	if r := g.do(catalog.FormAgain{Cluster: c.ID, Epoch: 2}.Encode()); r.Code != catalog.Conflict {
		t.Errorf("epoch 2 after 0: %v", r)
	}
	if r := g.do(catalog.FormAgain{Cluster: c.ID + 1, Epoch: 1}.Encode()); r.Code != catalog.Refused {
		t.Errorf("a cluster that does not exist: %v", r)
	}
	for range 2 { // the second changes nothing
		g.must(catalog.FormAgain{Cluster: c.ID, Epoch: 1, Replicas: []uint64{1, 2, 3}}.Encode())
		c = g.View().Cluster("main")
		if c.Epoch != 1 || !slices.Equal(replicas(g), []uint64{4, 5, 6}) {
			t.Errorf("epoch %d with replicas %v", c.Epoch, replicas(g))
		}
		if c.Services[0].Claimed {
			t.Error("the claim of the old replica counts for the new one")
		}
	}
	next := catalog.FormAgain{Cluster: c.ID, Epoch: 2, StateHash: "h", Missing: []uint64{6}, Replicas: []uint64{4, 5}, Suspended: true}
	if r := g.do(next.Encode()); r.Code != catalog.Conflict || g.View().Cluster("main").Epoch != 1 {
		t.Errorf("it was decided for other services than the cluster has: %v", r)
	}
	next.Replicas = replicas(g)
	g.must(next.Encode())
	g.must(catalog.Begun{Cluster: c.ID, Epoch: 1}.Encode())
	if c = g.View().Cluster("main"); c.StateHash != "h" || !c.Suspended || c.Services[0].Late || !c.Services[2].Late {
		t.Errorf("epoch 2 begins with state %q and services %+v", c.StateHash, c.Services)
	}
	g.must(catalog.Begun{Cluster: c.ID, Epoch: 2}.Encode())
	if c = g.View().Cluster("main"); c.StateHash != "" || c.Suspended {
		t.Error("the cluster is to load its state again")
	}
	g.must(catalog.Claim{Cluster: c.ID, Replica: 7, Server: 1, Tag: 8}.Encode())
	if r := g.do(catalog.Claim{Cluster: c.ID, Replica: 1, Server: 1, Tag: 7}.Encode()); r.Code != catalog.Refused {
		t.Errorf("a claim on an old replica: %v", r)
	}
	epoch := uint16(2)
	for {
		epoch++
		if r := g.do(catalog.FormAgain{Cluster: c.ID, Epoch: epoch, Replicas: replicas(g)}.Encode()); r.Code != catalog.OK {
			break
		}
	}
	if ids := replicas(g); ids[2] > catalog.MaxReplica || epoch < 1000 {
		t.Errorf("the ids end with %v in epoch %d", ids, epoch)
	}
}

// A definition may list the same services in another order. The cluster can still be formed again.
func TestFormAgainAfterReordering(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.define("realm: demo\nclusters: [{name: main, services: [{name: a, server: s1}, {name: b, server: s2}, {name: c, server: s3}]}]\n")
	if r := g.define("realm: demo\nclusters: [{name: main, services: [{name: b, server: s2}, {name: c, server: s3}, {name: a, server: s1}]}]\n"); r.Code != catalog.OK {
		t.Fatal(r)
	}
	g.must(catalog.FormAgain{Cluster: g.View().Cluster("main").ID, Epoch: 1, Replicas: replicas(g)}.Encode())
}
