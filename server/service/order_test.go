package service

import (
	"strconv"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// define gives the durable delays rules.
func (r *rig) define(revision uint64, rules *statepb.Rules) {
	r.t.Helper()
	rules.Durable = delays
	got := r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{
			{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)},
			{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)},
		}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, Durables: []*statepb.Rules{rules}}}}))
	if got.Code != store.OK {
		r.t.Fatal(got)
	}
}

// learn does what package server does for an order by key. The key of a message is its id modulo 3;
// 0 is none.
func (r *rig) learn() {
	r.t.Helper()
	r.learnKeys(func(id message.ID) uint64 { return uint64(id % 3) })
}

// learnKeys is learn with other keys. It returns how many messages it has read.
func (r *rig) learnKeys(key func(message.ID) uint64) (read int) {
	r.t.Helper()
	for {
		u, ok := r.s.NextUnread()
		if !ok {
			return read
		}
		var keyed []dispatch.Keyed
		for _, f := range u.Found {
			for _, run := range f.Runs {
				for id := run.First; id <= run.Last; id++ {
					read++
					if k := key(id); k != 0 {
						keyed = append(keyed, dispatch.Keyed{ID: id, Key: k, Name: strconv.AppendUint(nil, k, 10)})
					}
				}
			}
		}
		r.s.Learn(u, keyed)
		r.settle()
	}
}

// Messages of one key are delivered one after the other. When the definition changes the order,
// the subscribers start again.
func TestOrderByKey(t *testing.T) {
	r := newRig(t)
	asked := 0
	r.s.OnUnread = func() { asked++ }
	r.define(2, &statepb.Rules{KeyOrder: true, Key: "origin"})
	s := r.subscribe(delays, 1, 100)
	r.publish(7)
	s.wantIDs(t)
	if asked != 1 {
		t.Fatalf("the keys are asked for %d times", asked)
	}
	u, ok := r.s.NextUnread()
	if !ok || u.Field != "origin" || u.Durable != "delays" || len(u.Found) != 1 {
		t.Fatalf("to be read: %+v", u)
	}
	r.s.Unreadable(u) // the log does not answer now
	r.learn()
	s.wantIDs(t, 1, 2, 3, 6)
	if !s.got[0].Awaited {
		t.Error("the subscriber is not told that messages wait for its acknowledgements")
	}
	r.s.Settle(s.ID, acks(1, 1), r.now())
	r.settle()
	s.wantIDs(t, 1, 2, 3, 6, 4)
	r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: 2, Last: 2}}}}, r.now())
	r.settle()
	s.wantIDs(t, 1, 2, 3, 6, 4, 2)

	r.define(3, &statepb.Rules{AckTimeout: 1e9, KeyOrder: true, Key: "origin"})
	s.wantEnded(t)
	r.define(4, &statepb.Rules{AckTimeout: 1e9})
	s.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
	s = r.subscribe(delays, 2, 100)
	s.wantIDs(t, 2, 3, 4, 5, 6, 7)
	if s.got[0].Awaited {
		t.Error("messages without an order are awaited")
	}
	if _, ok := r.s.NextUnread(); ok {
		t.Error("keys are read that do not matter")
	}
}

// One entry discards the newest messages and purges the others. Their keys are free again.
func TestPurgeBehindDiscard(t *testing.T) {
	r := newRig(t)
	r.define(2, &statepb.Rules{KeyOrder: true, MessageLimit: 2, DiscardNewest: true})
	s := r.subscribe(delays, 1, 100)
	r.publish(2)
	r.learn()
	r.seal(publish(1), store.AppendPurge(nil, &statepb.Purge{Durable: delays}))
	r.publish(2)
	r.learn()
	s.wantIDs(t, 1, 2, 4, 5)
}
