package catalog_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

func withLinks(links string) string {
	return `realm: r
clusters:
  - {name: east, services: [{name: e1, server: s1}], stores: [{name: a, durables: [{name: d, type: shared}]}, {name: b}]}
  - {name: west, services: [{name: w1, server: s2}], stores: [{name: c}, {name: lone}]}
links: [` + links + "]\n"
}

func raisedGroup(t *testing.T) *group {
	g := newGroup(t)
	g.found()
	g.must(catalog.Raise{To: catalog.NewestLevel}.Encode())
	return g
}

// Logs have such commands from below level 1, and a replay must refuse them again.
func TestLaterKeysNeedTheLevel(t *testing.T) {
	for what, document := range map[string]string{
		"a link":                   withLinks("{name: x, from: a, to: c}"),
		"a matcher with operators": strings.Replace(demo, `delays, type: shared, matcher: '{"delayed":true}`, `late, type: shared, matcher: '{"delayed":{"is":true}}`, 1),
		"the key subjects":         strings.Replace(demo, "default_durable: audit", "subjects: flights.>", 1),
		"weight: 0":                strings.Replace(demo, "weight: 5", "weight: 0", 1),
		"a read replica in memory": strings.Replace(demo, "    stores:", "      - {name: m4, server: s4, voter: false, durability: memory}\n    stores:", 1),
	} {
		g := newGroup(t)
		g.found()
		before := g.Hash()
		if r := g.define(document); r.Code != catalog.Refused || !strings.HasPrefix(r.Detail, what+" needs level 1") || g.Hash() != before {
			t.Errorf("%s at level 0: %v", what, r)
		}
		g.must(catalog.Raise{To: 1}.Encode())
		g.must(apply(t, document, 0, false))
	}
}

func TestViewHasThePairs(t *testing.T) {
	g := raisedGroup(t)
	g.must(apply(t, strings.Replace(withLinks("{name: x, from: [a, b], to: [a, c], byte_limit: 1MiB}"), "{name: b}", "{name: b, durability: memory}", 1), 0, false))
	v := g.View()
	if again, err := catalog.DecodeView(v.Encode()); err != nil || !reflect.DeepEqual(again.Links, v.Links) {
		t.Fatalf("links %+v are read back as others: %v", v.Links, err)
	}
	part, b := v.StoreNamed("b")
	west, c := v.StoreNamed("c")
	want := catalog.PairView{
		Link: "x", LinkRules: realm.LinkRules{ByteLimit: 1 << 20},
		From: catalog.LinkEnd{ClusterID: part.ID, StoreID: b.ID, Cluster: "east/memory", Store: "b"},
		To:   catalog.LinkEnd{ClusterID: west.ID, StoreID: c.ID, Cluster: "west", Store: "c"},
	}
	if pairs := v.Link("x").Pairs; len(pairs) != 3 || pairs[2] != want || v.Pair("b", "c") != &pairs[2] || v.Pair("c", "b") != nil {
		t.Fatalf("pairs %+v, want as the last %+v", pairs, want)
	}
	if len(b.Incoming) != 0 || len(b.Outgoing) != 2 || *b.Outgoing[1] != want || len(c.Incoming) != 2 || *c.Incoming[1] != want {
		t.Errorf("from b: %+v; to c: %+v", b.Outgoing, c.Incoming)
	}
}

func TestPauseLink(t *testing.T) {
	g := raisedGroup(t)
	pause := catalog.PauseLink{Name: "x", Paused: true}.Encode()
	if r := g.do(pause); r.Code != catalog.Refused {
		t.Errorf("without a definition: %v", r)
	}
	g.must(apply(t, withLinks("{name: x, from: a, to: c}, {name: y, from: b, to: c}"), 0, false))
	before := g.View()
	g.must(pause)
	since, hash := int64(g.index)*1000, g.Hash()
	if g.must(pause); g.Hash() != hash || g.View().Changes <= before.Changes || before.Link("x").Paused {
		t.Error("pausing is not exactly one change, of later views")
	}
	g.must(apply(t, withLinks("{name: y, from: b, to: c}, {name: x, from: a, to: [b, c]}"), 0, false))
	v := g.reload().View()
	if x := v.Link("x"); !x.Paused || x.PausedSince != since || !x.Pairs[0].Paused || v.Link("y").Paused {
		t.Errorf("after a definition and a restart: %+v", v.Links)
	}
	if g.must(catalog.PauseLink{Name: "x"}.Encode()); g.View().Link("x").Paused {
		t.Error("the link is not resumed")
	}
	g.must(pause)
	g.must(apply(t, withLinks("{name: y, from: b, to: c}"), 0, false))
	if g.must(apply(t, withLinks("{name: x, from: a, to: c}"), 0, false)); g.View().Link("x").Paused {
		t.Error("a new link has the pause of a deleted one")
	}
}

func TestLinksOfAReadOnlyStoreStay(t *testing.T) {
	g := raisedGroup(t)
	g.must(apply(t, withLinks("{name: x, from: a, to: c}"), 0, false))
	c, store := g.View().StoreNamed("c")
	for i, part := range []catalog.Part{{}, {Cluster: c.ID}, {Cluster: c.ID, Store: store.ID}} {
		v := g.View()
		g.must(catalog.Switch{Revision: v.Revision, Changes: v.Changes, ReadOnly: []catalog.ReadOnlyPart{{Part: part}}}.Encode())
		for _, links := range []string{"", "{name: x, from: [a, b], to: c}", "{name: x, from: a, to: c, byte_limit: 1}"} {
			if r := g.define(withLinks(links)); r.Code != catalog.ReadOnly {
				t.Errorf("%+v is read-only, and gets the links %s: %v", part, links, r)
			}
		}
		if i > 0 {
			g.must(apply(t, withLinks(fmt.Sprintf("{name: x, from: a, to: c}, {name: y, from: a, to: b, byte_limit: %d}", i)), 0, false))
		}
	}
}

func TestReadReplicaInMemory(t *testing.T) {
	g := raisedGroup(t)
	with := func(services string) string { return strings.Replace(demo, "    stores:", services+"    stores:", 1) }
	g.must(apply(t, with("      - {name: m4, server: s4, voter: false, durability: memory}\n"), 0, false))
	c := g.View().Cluster("main")
	for _, s := range c.Services {
		g.must(catalog.Claim{Cluster: c.ID, Replica: s.ReplicaID, Server: s.ServerID, Tag: 7}.Encode())
	}
	reader := c.Readers[0]
	if reader.Durability != realm.Memory || c.Durability != realm.Sync {
		t.Errorf("the read replica is %v, and the cluster %v", reader.Durability, c.Durability)
	}
	if r := g.resize(with("      - {name: m4, server: s4}\n      - {name: m5, server: s5}\n")); r.Code != catalog.OK {
		t.Fatal(r)
	}
	c = g.View().Cluster("main")
	if voter := c.Services[3]; voter.ReplicaID == reader.ReplicaID || voter.Durability != realm.Sync || c.Durability != realm.Sync || len(c.Leaving) != 1 || c.Leaving[0].Durability != realm.Memory {
		t.Errorf("with a vote: %+v in a cluster that is %v; leaving %+v", voter, c.Durability, c.Leaving)
	}
}

// Release 0.3.0 finds a definition with that permission invalid.
func TestPermissionBackupNeedsItsLevel(t *testing.T) {
	const root = "{name: root, allow: [{may: [write-realm]}]}"
	for _, section := range []string{
		"{users: [" + root + ", {name: job, allow: [{may: [backup]}]}]}", "{users: [" + root + "], roles: [{name: job, allow: [{may: [backup]}]}]}",
	} {
		g, document := newGroup(t), demo+"\nsecurity: "+section+"\n"
		g.found()
		g.must(catalog.Raise{To: 1}.Encode())
		if r := g.define(document); r.Code != catalog.Refused || !strings.HasPrefix(r.Detail, "the permission backup needs level 2") {
			t.Errorf("%s at level 1: %v", section, r)
		}
		g.must(catalog.Raise{To: 2}.Encode())
		g.must(apply(t, document, 0, false))
	}
}
