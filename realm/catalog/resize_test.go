package catalog_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// resize applies a document that may change services.
func (g *group) resize(document string) catalog.Result {
	g.t.Helper()
	command, err := catalog.Apply{Document: []byte(document), File: "f"}.Encode()
	if err != nil {
		g.t.Fatal(err)
	}
	return g.do(command)
}

// The services of a cluster that has not begun all begin once more: the copies of some may
// name others as the first voters than those of the rest would.
func TestResizeBeforeTheGroupBegins(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Found{RealmID: realmID, Core: []catalog.CoreServer{{Name: "s1"}, {Name: "s2"}, {Name: "s3"}}}.Encode())
	g.define(demo)
	g.must(catalog.Claim{Cluster: g.View().Cluster("main").ID, Replica: 1, Server: 1, Tag: 7}.Encode())
	if r := g.resize(strings.Replace(demo, "server: s3", "server: s4", 1)); r.Code != catalog.OK {
		t.Fatal(r)
	}
	c := g.View().Cluster("main")
	if ids := replicas(g); !slices.Equal(ids, []uint64{4, 5, 6}) || c.Resizing != 0 || len(c.Leaving) != 0 || c.Services[0].Claimed || c.Services[2].Late {
		t.Errorf("replicas %v, cluster %+v", ids, c)
	}
}

func TestResize(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Found{RealmID: realmID, Core: []catalog.CoreServer{{Name: "s1"}, {Name: "s2"}, {Name: "s3"}}}.Encode())
	g.define(demo)
	id := g.View().Cluster("main").ID
	moved := strings.Replace(demo, "server: s3", "server: s4", 1)
	for replica := uint64(1); replica <= 3; replica++ { // else the group has not begun
		g.must(catalog.Claim{Cluster: id, Replica: replica, Server: replica, Tag: 7}.Encode())
	}
	if r := g.do(firstForm(t, apply(t, moved, 0, false))); r.Code != catalog.Invalid {
		t.Errorf("the command of earlier versions moves a service: %v", r)
	}
	if r := g.resize(moved); r.Code != catalog.OK {
		t.Fatal(r)
	}
	c := g.View().Cluster("main")
	if ids := replicas(g); !slices.Equal(ids, []uint64{1, 2, 4}) || !c.Services[2].Late || c.Services[1].Late {
		t.Errorf("replicas %v, services %+v", ids, c.Services)
	}
	if len(c.Leaving) != 1 || c.Leaving[0].ReplicaID != 3 || c.Leaving[0].ServerName != "s3" || c.Resizing != 2 {
		t.Errorf("leaving %+v, revision %d", c.Leaving, c.Resizing)
	}
	five := strings.Replace(moved, "      - {name: m1, server: s1}\n", "      - {name: m1, server: s1}\n      - {name: m4, server: s5}\n      - {name: m5, server: s6}\n", 1)
	g.resize(five)
	g.must(catalog.Resized{Cluster: id, Revision: 2}.Encode()) // too late
	if c = g.View().Cluster("main"); c.Resizing != 3 || len(c.Leaving) != 1 || len(c.Services) != 5 {
		t.Errorf("an old report ends the change of revision %d: %+v", c.Resizing, c.Leaving)
	}
	g.must(catalog.Resized{Cluster: id, Revision: 3}.Encode())
	if c = g.View().Cluster("main"); c.Resizing != 0 || len(c.Leaving) != 0 {
		t.Errorf("revision %d, leaving %+v", c.Resizing, c.Leaving)
	}
	hash := g.Hash()
	loaded := catalog.New()
	for key, value := range g.disk {
		if err := loaded.LoadPage([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := loaded.Loaded(g.index); err != nil || loaded.Hash() != hash {
		t.Errorf("loaded with hash %x instead of %x: %v", loaded.Hash(), hash, err)
	}
}

// A changed durability gives every service a new replica on its server. Until the group has the
// new ones, the cluster has the weaker mode.
func TestDurabilityChanges(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Found{RealmID: realmID, Core: []catalog.CoreServer{{Name: "s1"}, {Name: "s2"}, {Name: "s3"}}}.Encode())
	g.define(demo)
	id := g.View().Cluster("main").ID
	for replica := uint64(1); replica <= 3; replica++ {
		g.must(catalog.Claim{Cluster: id, Replica: replica, Server: replica, Tag: 7}.Encode())
	}
	with := func(durability string) string {
		return strings.Replace(demo, "  - name: main\n", "  - name: main\n    durability: "+durability+"\n", 1)
	}
	if r := g.do(firstForm(t, apply(t, with("async"), 0, false))); r.Code != catalog.Invalid {
		t.Errorf("the command of earlier versions changes the durability: %v", r)
	}
	check := func(what string, c *catalog.ClusterView, weaker, mode realm.Durability, ids []uint64, leaving ...realm.Durability) {
		t.Helper()
		var had []realm.Durability
		for _, svc := range c.Leaving {
			had = append(had, svc.Durability)
		}
		if c.Durability != weaker || c.Services[0].Durability != mode || !slices.Equal(replicas(g), ids) || !slices.Equal(had, leaving) {
			t.Errorf("%s: %v, services %+v, leaving %+v", what, c.Durability, c.Services, c.Leaving)
		}
	}
	old := []realm.Durability{realm.Sync, realm.Sync, realm.Sync}
	if r := g.resize(with("async")); r.Code != catalog.OK {
		t.Fatal(r)
	}
	check("it becomes async", g.View().Cluster("main"), realm.Async, realm.Async, []uint64{4, 5, 6}, old...)
	if c := g.View().Cluster("main"); !c.Services[0].Late || c.Leaving[0].ServerName != "s1" || c.Resizing != 2 {
		t.Errorf("the change begins with %+v", c)
	}
	g.resize(demo)
	check("it becomes sync again", g.View().Cluster("main"), realm.Async, realm.Sync, []uint64{7, 8, 9}, append(old, realm.Async, realm.Async, realm.Async)...)
	decoded, err := catalog.DecodeView(g.View().Encode())
	if err != nil {
		t.Fatal(err)
	}
	check("another server sees it", decoded.Cluster("main"), realm.Async, realm.Sync, []uint64{7, 8, 9}, append(old, realm.Async, realm.Async, realm.Async)...)
	g.must(catalog.Resized{Cluster: id, Revision: 3}.Encode())
	check("it is sync", g.View().Cluster("main"), realm.Sync, realm.Sync, []uint64{7, 8, 9})
}
