package store

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

func replayFrom(start *statepb.Start) []byte {
	return AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "reader", Kind: 1}, start)
}

// In each case, the retention would drop message 1 before the leader has searched it.
func TestRetentionWaitsForReplay(t *testing.T) {
	hour := int64(time.Hour)
	for _, c := range []struct {
		what      string
		store     *statepb.Store
		retention *statepb.Rules
		meanwhile func(r *rig)
	}{
		{"its limit", &statepb.Store{}, &statepb.Rules{MessageLimit: 16}, func(r *rig) { r.want(OK, r.batchOf(1, 2)) }},
		{"its time", &statepb.Store{}, &statepb.Rules{MessageTtl: hour}, func(r *rig) { r.pass(time.Hour + time.Second) }},
		{"the limit of the store", &statepb.Store{MessageLimit: 18}, &statepb.Rules{MessageTtl: hour}, func(r *rig) {
			r.want(OK, r.batchOf(1, 4))
			r.want(StoreFull, r.batchOf(1, 4)) // the reserve is used up
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			r := newRig(t)
			r.want(OK, AppendRaise(nil, LevelHold))
			r.define(c.store, &statepb.StoreRules{All: c.retention})
			for range 16 {
				r.want(OK, r.batchOf(1, 1))
			}
			id := r.want(OK, replayFrom(&statepb.Start{Id: 1})).Durable
			c.meanwhile(r)
			r.replay(5, nil)
			if p := r.durable(id).Pending(); p.Count(1, 16) != 16 {
				t.Errorf("the replay has %v, want all from 1 on", p)
			}
			r.want(OK, AppendSettle(nil, id, []Range{{1, 16}}))
			r.want(OK, r.batchOf(1, 4))
			r.pass(time.Second)
			if p := r.durable(RetainedBy(1)).Pending(); p.Contains(1) {
				t.Errorf("after the replay, the store retains %v", p)
			}
		})
	}
}

func TestCancelledReplayHoldsNothing(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelHold))
	r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 4}})
	r.want(OK, r.batchOf(1, 4))
	id := r.want(OK, replayFrom(&statepb.Start{Id: 1})).Durable
	r.want(OK, r.batchOf(1, 4))
	r.want(OK, AppendDeleteDurable(nil, id))
	if p := r.durable(RetainedBy(1)).Pending(); p.Len() != 4 || p.Floor() != 5 {
		t.Errorf("the store retains %v, want 5 to 8", p)
	}
}

func TestStartIsDroppedAfterItsCheck(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelHold))
	r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 4}}, standard(10, "audit"))
	r.want(OK, r.batchOf(1, 4))
	checked := func(id message.ID) *statepb.Start {
		st, _ := r.m.Store(1)
		start := &statepb.Start{Id: uint64(id)}
		reach := r.m.Reach(st, start, time.Time{}, time.Time{})
		start.Needs, start.Dropped = uint64(reach.Needs), reach.Dropped
		return start
	}
	gone, left := checked(2), checked(3)
	r.want(OK, r.batchOf(1, 2))
	r.want(StartGone, replayFrom(gone))
	r.want(StartGone, AppendRewind(nil, 10, gone))
	if got := r.want(OK, replayFrom(left)); !got.Created {
		t.Errorf("the refused command has left a durable: %+v", got)
	}
}
