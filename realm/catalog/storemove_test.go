package catalog_test

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// Only a command that says so moves a store to another cluster. The others delete it, as they always did.
func TestStoreMovesToAnotherCluster(t *testing.T) {
	const (
		east = "realm: r\nclusters:\n- {name: a, services: [{name: a1, server: s}], stores: [{name: st, durability: memory, durables: [{name: d, type: standard}]}]}\n- {name: b, services: [{name: b1, server: s}]}\n"
		west = "realm: r\nclusters:\n- {name: a, services: [{name: a1, server: s}]}\n- {name: b, services: [{name: b1, server: s}], stores: [{name: st, durables: [{name: d, type: standard}]}]}\n"
	)
	moving, err := catalog.Apply{Document: []byte(west), Moves: true}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	g := newGroup(t)
	g.define(east)
	for _, command := range [][]byte{moving, catalog.EndMove{Store: 1}.Encode()} {
		if r := g.do(command); r.Code != catalog.Refused {
			t.Errorf("at level 0: %s", r)
		}
	}
	g.must(catalog.Raise{To: catalog.LevelMove}.Encode())
	r := g.define(west)
	if v := g.View(); v.Cluster("b").Stores[0].MovedFrom != 0 || v.Cluster("a/memory") != nil || !slices.ContainsFunc(r.Changes, func(c realm.Change) bool { return c.Destroys }) {
		t.Errorf("without Moves: %+v after %v", v.Clusters, r.Changes)
	}

	g.define(east)
	from, was := g.View().StoreNamed("st")
	g.must(moving)
	v := g.reload().View()
	for revision, want := range map[uint64]int{2: 4, 4: 1} { // a store and its durable are deleted and created, or the store moves
		before, _ := v.At(revision - 1)
		r, _ := v.At(revision)
		if n, err := r.Changes(&before); n != want || err != nil || r.Moves != (revision == 4) {
			t.Errorf("revision %d has %d changes, want %d; moves: %t; %v", revision, n, want, r.Moves, err)
		}
	}
	to, st := v.StoreNamed("st")
	if !st.Moving || st.MovedID != was.ID || !slices.Equal(v.Departed(from.ID), []catalog.Placed{{Cluster: to, Store: st}}) {
		t.Errorf("the store is %+v, was %+v in %d", st, was, from.ID)
	}
	for range 2 {
		g.must(catalog.EndMove{Store: st.ID}.Encode())
		ended := g.reload().View()
		if _, st := ended.StoreNamed("st"); st.Moving || st.MovedFrom != from.ID || len(ended.Moving()) > 0 || ended.Changes != v.Changes+1 {
			t.Errorf("after the end of its move, the store is %+v, with %d changes", st, ended.Changes)
		}
	}
}
