//go:build integration

package integration

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// manyStores returns a definition with n stores. Each has an endpoint and a durable.
func manyStores(n int) []byte {
	var stores, endpoints []byte
	for i := range n {
		stores = fmt.Appendf(stores, "  - {name: s%d, durables: [{name: d%[1]d, type: shared}]}\n", i)
		endpoints = fmt.Appendf(endpoints, "- {name: s%d, store: s%[1]d}\n", i)
	}
	return fmt.Appendf(nil, "realm: test\nclusters:\n- name: main\n  durability: async\n  services: [{name: m, server: s1}]\n  stores:\n%sendpoints:\n%s", stores, endpoints)
}

// objectsOf returns how many objects the process allocates while f runs.
func objectsOf(f func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs - before.Mallocs)
}

// A change of the realm reads its document once, and all else that it does costs less than that, at every
// size. A document that gets defaults is also rewritten, and the result is read.
// The status of many stores comes in pieces, and is complete.
func TestRealmChangeReadsOnce(t *testing.T) { // not parallel: it counts the objects of the process
	testtier.Long(t)
	testnet.Bubble(t, testRealmChangeReadsOnce)
}

func testRealmChangeReadsOnce(t *testing.T) {
	for _, stores := range []int{300, 1100} {
		n := start(t, string(manyStores(0)))
		document := []byte(asStored(string(manyStores(stores))))
		read := objectsOf(func() {
			if _, _, err := realm.Read("f", document); err != nil {
				t.Fatal(err)
			}
		})
		apply := objectsOf(func() { must(n.admin.ApplyRealmKeeping(n.ctx(), &perdurepb.ApplyRealmRequest{Document: document})) })
		add := func(name string) {
			must(n.admin.EnsureEndpoint(n.ctx(), &perdurepb.EnsureEndpointRequest{Name: name, Cluster: "main"}))
		}
		add("first")
		second := objectsOf(func() { add("second") })
		t.Logf("%d stores: apply costs %.1f readings, and a further endpoint %.1f", stores, apply/read, second/read)
		if max(apply, second) > 2.4*read {
			t.Error("that is too much")
		}

		status := must(n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})).Clusters[0].Stores
		if len(status) != stores+3 { // with first, second and the built-in store
			t.Fatalf("the status has %d of %d stores", len(status), stores+3)
		}
		for i, st := range status[:stores] {
			if st.Name != fmt.Sprint("s", i) || len(st.Durables) != 1 || st.Durables[0].Name != fmt.Sprint("d", i) {
				t.Fatalf("store %d is %v", i, st)
			}
		}
		n.stop()

		n = start(t, string(manyStores(0)))
		document = manyStores(stores)
		apply = objectsOf(func() { must(n.admin.ApplyRealmKeeping(n.ctx(), &perdurepb.ApplyRealmRequest{Document: document})) })
		t.Logf("%d stores without their defaults: apply costs %.1f readings", stores, apply/read)
		if apply > 2.4*read {
			t.Error("that is too much")
		}
		n.stop()
	}
}

// A large history makes the leader raise the level, and stays readable.
func TestLargeHistoryIsPacked(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLargeHistoryIsPacked)
}

func testLargeHistoryIsPacked(t *testing.T) {
	n := start(t, emptyRealm)
	read, padding := n.Realm.View().Realm, strings.Repeat("#", realm.MaxDocument-100)
	for i := range 17 {
		must(n.Realm.Submit(n.ctx(), catalog.Apply{Document: fmt.Append(nil, emptyRealm, padding, i)}.EncodeRead(read), true))
	}
	if got := must(n.admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{Revision: 1})); string(got.Document) != emptyRealm {
		t.Errorf("revision 1 is %q", got.Document)
	}
	list := must(n.admin.RealmHistory(n.ctx(), &perdurepb.RealmHistoryRequest{Before: 4, Limit: 2}))
	if len(list.Revisions) != 2 || list.Revisions[1].Bytes != uint64(len(emptyRealm)+len(padding)+1) || list.Next != 2 {
		t.Errorf("the history is %v", list)
	}
}
