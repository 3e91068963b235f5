package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// A standard durable leaves out the messages of its own client's sessions, until another client
// attaches.
func TestNoLocal(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendDeploy(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: "s", Durables: []*statepb.Durable{
		standard(10, "own"), standard(11, "other"), {Id: 12, Name: "some", Kind: 1, Matcher: `{"a":1}`},
	}}}}))
	own := r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	other := r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	r.want(Detached, AppendNoLocal(nil, &statepb.NoLocal{Durable: 10, Process: 7, Sessions: []uint64{own}}))
	for _, d := range []uint64{10, 12} {
		r.want(OK, AppendAttach(nil, d, 7, 1))
		r.want(OK, AppendNoLocal(nil, &statepb.NoLocal{Durable: d, Process: 7, Sessions: []uint64{999, own}}))
	}
	pending := func(want ...uint64) {
		t.Helper()
		for i, id := range []uint64{10, 11, 12} {
			if got := r.durable(id).Pending().Len(); got != want[i] {
				t.Fatalf("durable %d has %d messages, want %d", id, got, want[i])
			}
		}
	}
	batch := plainBatch(t, 1, 2)
	r.want(OK, AppendPublish(nil, 1, own, 1, 1, batch))
	pending(0, 2, 0)
	r.want(OK, AppendPublish(nil, 1, other, 1, 1, batch))
	pending(2, 4, 0)
	post := &statepb.Transact{Posts: []*statepb.Post{post(1, batch)}}
	r.want(OK, AppendTransact(nil, own, 1, 2, post, batch))
	pending(2, 6, 0)

	pages := disk{}
	pages.save(t, r.m)
	r.m = pages.load(t, r.index)
	if r.durable(10).NoLocal() != 7 || len(r.m.byID[10].ext.local.sessions) != 1 {
		t.Fatalf("%+v", r.m.byID[10].ext.local)
	}
	r.want(OK, AppendPublish(nil, 1, own, 1, 3, batch))
	pending(2, 8, 0)
	r.want(OK, AppendAttach(nil, 10, 8, 1))
	r.want(Detached, AppendNoLocal(nil, &statepb.NoLocal{Durable: 10, Process: 7, Sessions: []uint64{own}}))
	r.want(OK, AppendPublish(nil, 1, own, 1, 4, batch))
	pending(4, 10, 0)
}
