package server

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const emptyRealm = "realm: test\n"

// A guarded definition deletes nothing that holds messages, and PlanRealm says what each deletion
// would delete.
func TestApplyRealmKeeping(t *testing.T) {
	t.Parallel()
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
	if d := refused.GetDeletes(); len(d) != 2 || d[0].GetHolds().GetUnknown() != "cluster unborn has no leader" {
		t.Errorf("an unborn cluster: %v", d)
	}
	// ApplyRealm does as always.
	n.apply(emptyRealm)
	if err := keeping(emptyRealm, 0); err != nil {
		t.Errorf("again: %v", err)
	}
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
	n := start(t, emptyRealm)
	other := auxiliary(t, "s2", "s1="+n.PeerAddr())
	limits := []string{"5KiB", "6KiB", "7KiB"}
	for _, limit := range limits {
		n.apply(strings.Replace(testRealm, "4KiB", limit, 1))
	}
	other.until("it has the newest revision", func() bool { v := other.realm.View(); return v != nil && v.Revision == 4 })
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
