package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

func TestRemoveServer(t *testing.T) {
	g := newGroup(t)
	g.found()
	register := func(name string) uint64 {
		return g.must(catalog.Register{Server: catalog.Server{Name: name}}.Encode()).ServerID
	}
	refused := func(c catalog.RemoveServer, code catalog.Code, why string) {
		t.Helper()
		if r := g.do(c.Encode()); r.Code != code || !strings.Contains(r.Detail, why) || !g.View().Registered(c.Name) {
			t.Errorf("remove %s: %v, want %v: %s", c.Name, r, code, why)
		}
	}
	place := func(server string) {
		t.Helper()
		apply, err := catalog.Apply{Document: []byte("realm: demo\nclusters: [{name: main, services: [{name: m1, server: " + server + "}], stores: [{name: a}]}]\n")}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		g.must(apply)
	}
	id := register("old")
	old := catalog.RemoveServer{Name: "old"}
	refused(old, catalog.Refused, "needs level 1")
	g.must(catalog.Raise{To: catalog.LevelRemoveServer}.Encode())
	refused(catalog.RemoveServer{Name: "s1"}, catalog.Refused, "is a core server")
	place("old")
	refused(old, catalog.Refused, "hosts service m1 of cluster main")
	c := g.View().Cluster("main")
	g.must(catalog.Claim{Cluster: c.ID, Replica: c.Services[0].ReplicaID, Server: id, Tag: 1}.Encode())
	place("s1")
	refused(old, catalog.Refused, "still leaving cluster main")
	g.must(catalog.Resized{Cluster: c.ID, Revision: g.View().Revision}.Encode())
	g.must(catalog.SetLock{Owner: "ann", Lease: time.Hour}.Encode())
	refused(old, catalog.Locked, "ann has locked")

	old.Owner = "ann"
	before := g.View()
	if r := g.must(old.Encode()); r.ServerID != id || g.View().Registered("old") || g.View().Changes <= before.Changes || !before.Registered("old") {
		t.Errorf("the result names server %d, not %d; the realm has %+v", r.ServerID, id, g.View().Servers)
	}
	if r := g.must(old.Encode()); r.ServerID != 0 {
		t.Errorf("the second command removes server %d", r.ServerID)
	}
	if v, err := catalog.DecodeView(g.View().Encode()); err != nil || v.Registered("old") {
		t.Errorf("the pages still have the server: %v", err)
	}
	if again := register("old"); again <= id {
		t.Errorf("the server had id %d, and gets %d", id, again)
	}
}
