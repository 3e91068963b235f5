package store

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A purge removes messages up to an id, from one durable or from all of a store, and what the store
// retains. The durables stay.
func TestPurge(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageTtl: int64(time.Hour)}}, standard(10, "a"), standard(11, "b"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	r.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 3)))
	if got := r.want(OK, AppendPurge(nil, &statepb.Purge{Durable: 10, Last: 4})); got.Last != 4 {
		t.Errorf("%d messages were purged, want 4", got.Last)
	}
	if lost := r.m.Events().Lost; len(lost) != 1 || lost[0].Durable != 10 || lost[0].Last != 4 {
		t.Errorf("the dispatch is told of %v", lost)
	}
	if a, b := r.durable(10), r.durable(11); a.Pending().Len() != 2 || a.Dropped(Purged) != 4 || b.Pending().Len() != 6 {
		t.Errorf("%d and %d messages, %d purged", a.Pending().Len(), b.Pending().Len(), a.Dropped(Purged))
	}
	if n := r.m.Size(r.durable(11)); n < 6 || n != r.m.stores[0].bytes {
		t.Errorf("6 messages have %d bytes, the store %d", n, r.m.stores[0].bytes)
	}
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, AppendPurge(nil, &statepb.Purge{Store: 1}))
	r.want(OK, AppendResume(nil))
	if got := r.want(OK, AppendPurge(nil, &statepb.Purge{Store: 1, Last: 5})); got.Last != 3 {
		t.Errorf("%d messages were purged, want 3 as the store counts them", got.Last)
	}
	if st := r.m.Stats()[0]; st.Messages != 3 || st.Retained != 1 || st.FirstID != 6 || len(st.Durables) != 2 {
		t.Errorf("after the purge: %+v", st)
	}
	r.want(OK, AppendPurge(nil, &statepb.Purge{Store: 1}))
	if st := r.m.Stats()[0]; st.Messages+st.Bytes+st.Retained != 0 {
		t.Errorf("after the last purge: %+v", st)
	}
	r.want(NoSuchStore, AppendPurge(nil, &statepb.Purge{Store: 2}))
	r.want(NoSuchDurable, AppendPurge(nil, &statepb.Purge{Durable: 12}))
	r.want(NoSuchDurable, AppendPause(nil, 12, true))
}

// A paused durable stays paused after a restart.
func TestPause(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "a"))
	r.want(OK, AppendPause(nil, 10, true))
	saved := disk{}
	saved.save(t, r.m)
	r.m = saved.load(t, r.index)
	if !r.durable(10).Paused() || !r.m.Paused(10) || r.m.Paused(11) {
		t.Error("the durable is not paused after a restart")
	}
	r.m.Events()
	r.want(OK, AppendPause(nil, 10, false))
	if touched := r.m.Events().Touched; r.m.Paused(10) || len(touched) != 1 {
		t.Errorf("resumed, the dispatch is told of %v", touched)
	}
}

// A time to live that a template gets later begins then, also if the durable has a record already.
func TestLaterTimeToLive(t *testing.T) {
	r := newRig(t)
	template := func(ttl time.Duration) *statepb.StoreRules {
		return &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(ttl)}}}
	}
	r.define(&statepb.Store{}, template(0))
	d := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: uint32(durable.KindStandard), Template: "t"})).Durable
	r.want(OK, AppendPause(nil, d, true)) // makes a record
	r.pass(time.Hour)
	r.define(&statepb.Store{}, template(time.Minute))
	r.pass(50 * time.Second)
	if unused := r.durable(d).Unused(r.m); unused/int64(time.Second) != 50 {
		t.Errorf("unused for %v, want 50s", time.Duration(unused))
	}
	r.pass(11 * time.Second)
	if _, ok := r.m.Durable(d); ok {
		t.Error("the durable did not expire")
	}
}

// A selection deletes what is left of it. It deletes nothing after a rewind or a load, or in a suspended cluster.
func TestPurgeSelection(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "a"), standard(11, "b"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 9)))
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 1}}))
	s := r.m.Select(r.durable(10), []uint64{1, 2, 3, 5, 12})
	r.want(OK, AppendSettle(nil, 10, []Range{{3, 3}}))
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, s.AppendPurge(nil))
	r.want(OK, AppendResume(nil))
	if got := r.want(OK, s.AppendPurge(nil)); s.Messages != 3 || s.Replayed != 0 || got.Last != 2 {
		t.Errorf("%d of %+v were deleted, want 2 of 3", got.Last, s)
	}
	if a, b := r.durable(10), r.durable(11); a.Pending().Len() != 5 || a.Dropped(Purged) != 2 || b.Pending().Len() != 9 {
		t.Errorf("%v and %v are pending, %d purged", a.Pending(), b.Pending(), a.Dropped(Purged))
	}

	s = r.m.Select(r.durable(10), []uint64{4, 8})
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 5}))
	r.want(Conflict, s.AppendPurge(nil))
	if early, late := r.m.Select(r.durable(10), []uint64{4}), r.m.Select(r.durable(10), []uint64{4, 8}); early.Replayed != 0 || late.Replayed != 8 {
		t.Errorf("a replay from 5 on would restore %v and %v", early.Replayed, late.Replayed)
	}
	r.replay(2, nil)
	s = r.m.Select(r.durable(10), []uint64{4, 5, 8})
	other := s
	other.load++
	r.want(Conflict, other.AppendPurge(nil))
	if got := r.want(OK, s.AppendPurge(nil)); s.Replayed != 0 || got.Last != 3 {
		t.Errorf("after the replay, %d of %+v were deleted", got.Last, s)
	}
}
