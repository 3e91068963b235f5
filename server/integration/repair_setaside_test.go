//go:build integration

package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// coreAndAuxiliary opens the only core server, s1, and the auxiliary server s2.
func coreAndAuxiliary(t *testing.T) (core, auxiliary *node) {
	config, addrs := single(t), freeAddresses(t, 2)
	config.ListenPeer, config.Core = addrs[0], "s1="+addrs[0]
	core = open(t, config)
	config.Name, config.Data, config.ListenPeer = "s2", filepath.Join(t.TempDir(), "s2"), addrs[1]
	auxiliary = open(t, config)
	auxiliary.until("it is ready", auxiliary.Ready)
	return core, auxiliary
}

// define records a definition, and does not wait for its clusters.
func (n *node) define(document string) {
	n.t.Helper()
	n.until("the realm is formed", func() bool { return n.Realm.Forming() == nil })
	apply, err := catalog.Apply{File: "test.yaml", Document: []byte(document)}.Encode()
	if err != nil {
		n.t.Fatal(err)
	}
	if r, err := n.Realm.Submit(n.ctx(), apply, true); err != nil || r.Code != catalog.OK {
		n.t.Fatal(r, err)
	}
}

// follows waits until the server's services are those of the newest definition, and have it.
func (n *node) follows(core *node) {
	n.t.Helper()
	n.until("its services have the definition", func() bool {
		v, services := core.Realm.View(), 0
		for _, c := range v.Clusters {
			services += len(c.All())
		}
		all := n.Services.All()
		left, nowhere, err := n.Engines.Find(func(id uint64) bool {
			return id>>16 != catalog.RealmGroup && id != catalog.RealmGroup && !slices.ContainsFunc(all, func(h *hosted.Member) bool { return h.Copy == id })
		})
		return err == nil && len(left)+len(nowhere) == 0 && len(all) == services && !slices.ContainsFunc(all, func(h *hosted.Member) bool { return h.Revision.Load() != v.Revision })
	})
}

// keptAside returns the stores in the files that are set aside, and how many messages they have.
func (n *node) keptAside() (stores []string, messages uint64) {
	n.t.Helper()
	status, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		n.t.Fatal(err)
	}
	files, warnings := status.GetSetAside(), status.GetWarnings()
	for _, c := range status.GetClusters() {
		files, warnings = append(files, c.GetOldStates()...), append(warnings, c.GetWarnings()...)
	}
	for _, f := range files {
		stores, messages = append(stores, f.GetStores()...), messages+f.GetMessages()
		if way := "perdure cluster load " + f.GetCluster() + " --from-server s2 " + f.GetFile(); !strings.Contains(strings.Join(warnings, "\n"), way) {
			n.t.Errorf("no warning says %q: %q", way, warnings)
		}
	}
	if strings.Contains(strings.Join(warnings, "\n"), "--replace") {
		n.t.Errorf("a warning advises to replace newer messages: %q", warnings)
	}
	slices.Sort(stores)
	return stores, messages
}

// onS2 returns a definition. Each cluster is a name, a durability and stores. Each store has an
// endpoint and the durable d; a store whose name is written with a + has the durable e, too.
func onS2(clusters ...string) string {
	var list, endpoints []string
	for _, c := range clusters {
		words := strings.Fields(c)
		var stores []string
		for _, name := range words[2:] {
			name, second := strings.CutSuffix(name, "+")
			durables := "{name: d, type: standard}" + map[bool]string{true: ", {name: e, type: standard}"}[second]
			stores = append(stores, "{name: "+name+", durables: ["+durables+"]}")
			endpoints = append(endpoints, "{name: "+name+", store: "+name+"}")
		}
		list = append(list, "{name: "+words[0]+", durability: "+words[1]+", services: [{name: "+words[0]+"-1, server: s2}], stores: ["+strings.Join(stores, ", ")+"]}")
	}
	return "realm: test\nclusters: [" + strings.Join(list, ", ") + "]\nendpoints: [" + strings.Join(endpoints, ", ") + "]\n"
}

// The realm is formed again from a record that lacks a cluster, a store, a durable and the new
// replica of a cluster. The server that has them was down. It sets their messages aside, and later
// deletes what an operator deletes.
func TestLostRevisionIsSetAside(t *testing.T) {
	t.Parallel()
	t.Run("its services run when it hears of that", func(t *testing.T) {
		t.Parallel()
		testnet.Bubble(t, func(t *testing.T) { loseRevision(t, true) })
	})
	t.Run("it has forgotten its view", func(t *testing.T) {
		t.Parallel()
		testnet.Bubble(t, func(t *testing.T) { loseRevision(t, false) })
	})
}

func loseRevision(t *testing.T, running bool) {
	core, s2 := coreAndAuxiliary(t)
	core.define(onS2("main sync same fewer", "changed async replica"))
	s2.follows(core)
	core.stop()
	record := core.config
	record.Data = filepath.Join(t.TempDir(), "record")
	if err := os.CopyFS(record.Data, os.DirFS(core.config.Data)); err != nil {
		t.Fatal(err)
	}
	core = open(t, core.config)
	core.define(onS2("main sync same fewer+ store", "changed sync replica", "side sync cluster"))
	core.until("the durability has changed", func() bool { return core.Realm.View().Cluster("changed").Resizing == 0 })
	s2.follows(core)
	for _, endpoint := range []string{"same", "fewer", "store", "replica", "cluster"} {
		s2.mustPublisher(endpoint).stored(1, 1, bodies("a", "b"))
	}
	s2.stop()
	core.stop()

	core = open(t, record)
	core.until("it is ready", core.Ready)
	if err := core.Realm.FormAgain(core.ctx()); err != nil {
		t.Fatal(err)
	}
	core.until("the realm is formed again", func() bool { return core.Realm.View().Forced() })
	if running {
		core.stop()
		s2 = open(t, s2.config)
		s2.until("its services run", func() bool { return len(s2.Services.All()) == 3 && s2.Ready() })
		core = open(t, record)
	} else {
		if err := os.Remove(filepath.Join(s2.config.Data, realmnode.ViewFile)); err != nil {
			t.Fatal(err)
		}
		s2 = open(t, s2.config)
	}
	s2.follows(core)
	want := []string{"cluster", "fewer", "replica", "store"}
	if stores, messages := s2.keptAside(); !slices.Equal(stores, want) || messages != 8 {
		t.Fatalf("%d messages of %q are set aside, want 8 of %q", messages, stores, want)
	}

	s2.mustPublisher("replica").stored(1, 1, bodies("c"))
	changed := core.Realm.View().Cluster("changed").ID
	s2.stop()
	core.define(onS2("main sync same fewer", "changed async replica", "other sync other"))
	core.define(onS2("main sync fewer"))
	s2 = open(t, s2.config)
	s2.follows(core)
	if stores, _ := s2.keptAside(); !slices.Equal(stores, want) || len(s2.Engines.Of(realm.Async, changed)) > 0 {
		t.Errorf("after deletions, %q are set aside, and the copies %v are left", stores, s2.Engines.Of(realm.Async, changed))
	}
}

// A process may end after it has cached a view, and before it has deleted the copy of a cluster that
// the view lacks. The next one deletes that copy, and none of a cluster that is newer than its view.
func TestTidyCopiesOfUnknownClusters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTidyCopiesOfUnknownClusters)
}

func testTidyCopiesOfUnknownClusters(t *testing.T) {
	n := start(t, testRealm)
	deleted := n.Realm.View().Clusters[0].ID
	n.define("realm: test\nclusters: [{name: other, services: [{name: o1, server: s1}]}]\n")
	n.follows(n)
	later := deleted + 2
	for _, id := range []uint64{deleted, later} {
		if err := n.Engines.Create(realm.Async, datadir.NewCopy{ID: datadir.CopyID(id, 1), Replica: 1, Voters: []uint64{1}}); err != nil {
			t.Fatal(err)
		}
	}
	n.firstPass(n.Services.All()...)
	if old, newer := n.Engines.Of(realm.Async, deleted), n.Engines.Of(realm.Async, later); len(old) != 0 || len(newer) != 1 {
		t.Errorf("the deleted cluster has the copies %v, and the later one %v", old, newer)
	}
}

// A server removes a copy from its engine, and then from the list of its directory. It may end in between.
func TestRemovalOfACopyIsCompletedAfterACrash(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRemovalOfACopyIsCompletedAfterACrash)
}

func testRemovalOfACopyIsCompletedAfterACrash(t *testing.T) {
	core, s2 := coreAndAuxiliary(t)
	core.define(onS2("main async orders"))
	s2.follows(core)
	old := s2.Services.All()[0].Copy
	core.define(onS2("main sync orders"))
	core.until("the durability has changed", func() bool { return core.Realm.View().Cluster("main").Resizing == 0 })
	s2.follows(core)
	if err := s2.Engines.Record(true, old); err != nil {
		t.Fatal(err)
	}
	s2.stop()
	open(t, s2.config).follows(core)
}
