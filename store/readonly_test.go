package store

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// closed makes store 1 read-only as of a revision of the realm, and a time.
func closed(revision uint64, time int64) *statepb.Access {
	return &statepb.Access{Revision: revision, Time: time, ReadOnly: []*statepb.ReadOnlyStore{{Store: 1, Until: time + 5, Why: "flights is closed"}}}
}

// TestReadOnlyTable lists how the machine answers every command about a read-only store. A
// refused command changes nothing, except that a refused batch closes its attempt.
func TestReadOnlyTable(t *testing.T) {
	r := newRig(t)
	session := r.deploy(&statepb.Store{}, standard(10, "audit"), &statepb.Durable{Id: 11, Name: "work", Kind: 2})
	dynamic := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: 2})).Durable
	r.want(OK, AppendPublish(nil, 1, session, 1, 1, plainBatch(t, 1, 2)))
	r.want(OK, AppendAccess(nil, closed(1, 1)))
	flights := &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "audit"), standard(12, "more")}}
	for _, tc := range []struct {
		what    string
		command []byte
		code    Code
	}{
		{"a new batch", AppendPublish(nil, 1, session, 1, 2, plainBatch(t, 2, 1)), ReadOnly},
		{"a batch behind one that was refused", AppendPublish(nil, 1, session, 1, 2, plainBatch(t, 3, 1)), Aborted},
		{"the batch under the next attempt", AppendPublish(nil, 1, session, 2, 2, plainBatch(t, 2, 1)), ReadOnly},
		{"a batch that was stored before", AppendPublish(nil, 1, session, 1, 1, plainBatch(t, 1, 2)), OK},
		{"a batch without a session", AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 4, 1)), ReadOnly},
		{"a new durable", AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "e", Kind: 2}), ReadOnly},
		{"a durable that is there", AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: 2}), OK},
		{"opening a session", AppendOpenSession(nil, 1, 0, 0), OK},
		{"attaching", AppendAttach(nil, 10, 1, 1), OK},
		{"raising a watermark", AppendWatermark(nil, 10, 2), OK},
		{"releasing", AppendRelease(nil, 10, []Range{{1, 1}}, true), OK},
		{"acknowledging", AppendSettle(nil, 10, []Range{{1, 2}}), OK},
		{"detaching", AppendDetach(nil, 10, 1), OK},
		{"deleting a durable", AppendDeleteDurable(nil, dynamic), OK},
		{"a definition that the realm has accepted", AppendDeploy(nil, &statepb.Deploy{Revision: 8, Stores: []*statepb.Store{flights, {Id: 2, Name: "second"}}}), OK},
		{"a batch for another store", AppendPublish(nil, 2, 0, 0, 0, plainBatch(t, 4, 1)), OK},
	} {
		t.Run(tc.what, func(t *testing.T) {
			r.t = t
			before := fmt.Sprintf("%+v", r.m.Stats())
			got := r.want(tc.code, tc.command)
			if after := fmt.Sprintf("%+v", r.m.Stats()); tc.code != OK && after != before {
				t.Errorf("refused, and\n%s became\n%s", before, after)
			}
			if tc.code == ReadOnly && !strings.Contains(got.Detail, "flights is closed") {
				t.Errorf("it says %q", got.Detail)
			}
		})
	}
	r.t = t
	r.want(OK, AppendAccess(nil, &statepb.Access{Revision: 1, Time: 2}))
	if got := r.want(OK, AppendPublish(nil, 1, session, 4, 2, plainBatch(t, 2, 1))); got.First != 3 || got.Duplicate {
		t.Errorf("the batch that was refused is %+v", got)
	}
}

// TestAccessOutdated: a command that was computed from an older state of the realm changes
// nothing.
func TestAccessOutdated(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "audit"))
	if r.m.Extended() {
		t.Error("a machine without read-only stores needs pages that earlier versions do not know")
	}
	open := func(revision, changes uint64, time int64) []byte {
		return AppendAccess(nil, &statepb.Access{Revision: revision, Changes: changes, Time: time})
	}
	now := closed(5, 100)
	now.Changes = 7
	r.want(OK, AppendAccess(nil, now))
	r.want(OK, AppendAccess(nil, now))
	r.want(Stale, open(4, 8, 100))
	r.want(Stale, open(5, 6, 100))
	r.want(Invalid, open(6, 0, -1))
	r.want(Invalid, AppendAccess(nil, &statepb.Access{Revision: 9, Time: 900, ReadOnly: []*statepb.ReadOnlyStore{{Store: 2}, {Store: 1}}}))
	if got := r.m.ReadOnly(); len(got) != 1 || got[0] != (ReadOnlyStore{Store: 1, Until: 105, Why: "flights is closed"}) || r.m.AccessTime() != 100 || r.m.Switched() != 4 || !r.m.Extended() {
		t.Fatalf("read-only are %+v at %d", got, r.m.AccessTime())
	}
	saved := disk{}
	saved.save(t, r.m)
	again := saved.load(t, r.index)
	if !slices.Equal(again.ReadOnly(), r.m.ReadOnly()) || again.Switched() != r.m.Switched() || again.Hash() != r.m.Hash() || !again.Extended() {
		t.Errorf("loaded: %+v", again.ReadOnly())
	}
	r.m = again
	r.want(Stale, open(5, 6, 100))
	r.want(OK, open(6, 0, 100)) // a realm that was formed again counts its changes anew
	if len(r.m.ReadOnly()) != 0 || !r.m.Extended() {
		t.Error("still read-only")
	}
}
