//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

const emptyRealm = "realm: test\n"

// A guarded definition deletes nothing that holds messages, and PlanRealm says what each deletion
// would delete.
func TestApplyRealmKeeping(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testApplyRealmKeeping)
}

func testApplyRealmKeeping(t *testing.T) {
	n := start(t, testRealm)
	keeping := func(document string, revision uint64) error {
		_, err := n.admin.ApplyRealmKeeping(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document), File: "new.yaml", Check: revision > 0, ExpectedRevision: revision})
		return err
	}
	p := n.mustPublisher("flights")
	p.stored(1, 1, bodies("x", "y"))

	plan, err := n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: []byte(emptyRealm)})
	if err != nil {
		t.Fatal(err)
	}
	checkHeld(t, plan.GetChanges())
	for _, revision := range []uint64{0, 1} {
		refused := wantReason(t, keeping(emptyRealm, revision), perdurepb.Reason_REASON_WOULD_DELETE)
		if !strings.HasPrefix(refused.GetMessage(), "new.yaml would delete messages") {
			t.Error(refused.GetMessage())
		}
		checkHeld(t, refused.GetDeletes())
	}
	wantReason(t, keeping(emptyRealm, 7), perdurepb.Reason_REASON_REVISION_CONFLICT)

	// Stores without messages are deleted, also if another cluster has no leader.
	without := testRealm[:strings.Index(testRealm, "      - name: small")] + `
  - name: unborn
    services: [{name: u1, server: s9}]
    stores: [{name: nothing}]
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`
	if err := keeping(without, 0); err != nil {
		t.Error(err)
	}
	refused := wantReason(t, keeping(testRealm, 0), perdurepb.Reason_REASON_WOULD_DELETE)
	if d := refused.GetDeletes(); len(d) != 3 || d[0].GetHolds().GetUnknown() != "cluster unborn has no leader" { // and its two stores
		t.Errorf("an unborn cluster: %v", d)
	}
	// ApplyRealm does as always.
	n.apply(emptyRealm)
	if err := keeping(emptyRealm, 0); err != nil {
		t.Errorf("again: %v", err)
	}
}

// The destination's cluster never begins, so the messages stay in the backlog.
func TestDefinitionKeepsTheBacklogOfALink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDefinitionKeepsTheBacklogOfALink)
}

func testDefinitionKeepsTheBacklogOfALink(t *testing.T) {
	n := start(t, testRealm)
	with := func(links string) *perdurepb.ApplyRealmRequest {
		document := replace(t, testRealm, "endpoints:", "  - {name: far, services: [{name: f1, server: s9}], stores: [{name: hq}]}\nlinks: ["+links+"]\nendpoints:")
		return &perdurepb.ApplyRealmRequest{Document: []byte(document), NoWait: true}
	}
	apply := func(links string) {
		revision := must(n.admin.ApplyRealmKeeping(n.ctx(), with(links))).GetRevision()
		h := n.Services.Of(n.Realm.View().Cluster("main").ID)[0]
		n.until("the cluster has the links", func() bool { return h.Revision.Load() >= revision })
	}
	apply("{name: up, from: [flights, loose], to: hq}")
	n.mustPublisher("flights").stored(1, 1, bodies("x", "y", "z"))
	apply("{name: renamed, from: flights, to: hq, message_limit: 3, discard: oldest}")
	for links, want := range map[string]uint64{"": 3, "{name: renamed, from: flights, to: hq, message_limit: 1, discard: oldest}": 2} {
		_, err := n.admin.ApplyRealmKeeping(n.ctx(), with(links))
		if d := wantReason(t, err, perdurepb.Reason_REASON_WOULD_DELETE).GetDeletes(); len(d) != 1 || d[0].GetPath() != "links[renamed]" || d[0].GetHolds().GetPending() != want {
			t.Errorf("the links [%s] delete %v, want %d messages", links, d, want)
		}
	}
}

// The server adds maps: independent to a new store. It must accept that first definition while one founding server is down.
func TestFirstDefinitionWithoutAFounder(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := three(t)
		nodes[2].until("it is registered", func() bool { return nodes[2].Process.ServerID() != 0 && len(nodes[2].Report.Unready()) == 0 })
		nodes[2].stop()
		for _, n := range nodes[:2] {
			n.Peers.Announced.Forget(nodes[2].Process.ServerID())
		}
		nodes[0].apply("realm: test\nclusters: [{name: main, services: [{name: m1, server: s1}], stores: [{name: a}]}]\n")
		if _, s := nodes[0].Realm.View().Realm.Store("a"); !s.IndependentMaps {
			t.Error("the store has shared maps")
		}
	})
}

// checkHeld checks the deletions of the cluster main, in which two durables want two messages.
func checkHeld(t *testing.T, changes []*perdurepb.Change) {
	t.Helper()
	found := 0
	for _, c := range changes {
		h := c.GetHolds()
		if c.GetDestroys() != (h != nil) || h.GetUnknown() != "" {
			t.Errorf("%s: %v", c.GetPath(), h)
		}
		switch c.GetPath() {
		case "clusters[main]", "clusters[main].stores[flights]":
			found++
			if h.GetMessages() != 2 || h.GetPending() != 4 || h.GetBytes() == 0 {
				t.Errorf("%s: %v", c.GetPath(), h)
			}
		case "clusters[main].stores[flights].durables[audit]":
			found++
			if h.GetMessages() != 0 || h.GetPending() != 2 {
				t.Errorf("%s: %v", c.GetPath(), h)
			}
		}
	}
	if found != 3 {
		t.Errorf("%d of 3 deletions: %v", found, changes)
	}
}

// Every server lists all revisions, also one that has only the newest.
func TestRealmHistory(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmHistory)
}

func testRealmHistory(t *testing.T) {
	n := start(t, emptyRealm)
	other := auxiliary(t, "s2", "s1="+n.PeerAddr())
	limits := []string{"5KiB", "6KiB", "7KiB"}
	for _, limit := range limits {
		n.apply(strings.Replace(testRealm, "4KiB", limit, 1))
	}
	other.until("it has the newest revision", func() bool { v := other.Realm.View(); return v != nil && v.Revision == 4 })
	for _, server := range []*node{n, other} {
		var numbers, changes []uint64
		for before := uint64(0); ; {
			r, err := server.admin.RealmHistory(n.ctx(), &perdurepb.RealmHistoryRequest{Before: before, Limit: 3})
			if err != nil {
				t.Fatal(err)
			}
			for _, rev := range r.GetRevisions() {
				numbers, changes = append(numbers, rev.GetRevision()), append(changes, rev.GetChanges())
				if rev.GetFile() != "test.yaml" || rev.GetAppliedAt() == "" || rev.GetBytes() == 0 {
					t.Errorf("%v", rev)
				}
			}
			if before = r.GetNext(); before == 0 {
				break
			}
		}
		if !slices.Equal(numbers, []uint64{4, 3, 2, 1}) || changes[0] != 1 || changes[2] < 5 || changes[3] != 1 {
			t.Errorf("revisions %v with %v changes", numbers, changes)
		}
		r, err := server.admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{Revision: 2})
		if err != nil || !strings.Contains(string(r.GetDocument()), limits[0]) || r.GetFile() != "test.yaml" {
			t.Errorf("%v, %v", r, err)
		}
		_, err = server.admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{Revision: 5})
		wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	}
}
