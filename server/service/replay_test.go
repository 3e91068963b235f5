package service

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store"
)

// A subscriber may attach before the replay has added anything, while later messages are pending.
// It still gets the replayed messages, and gets them first.
func TestSubscriberBeforeReplay(t *testing.T) {
	r := newRig(t)
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)}}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, All: &statepb.Rules{}}}}))
	r.publish(6)
	r.run(store.AppendSettle(nil, audit, []store.Range{{First: 1, Last: 4}}))
	r.run(store.AppendRewind(nil, audit, &statepb.Start{Id: 2}))
	s := r.subscribe(audit, 1, 100)
	s.wantIDs(t)
	r.run(store.AppendBackfill(nil, &statepb.Backfill{Durable: audit, Next: 2, End: 3, All: true}))
	s.wantIDs(t, 2, 3)
	r.run(store.AppendBackfill(nil, &statepb.Backfill{Durable: audit, Next: 4, End: 6, All: true}))
	s.wantIDs(t, 2, 3, 4, 5, 6)
}

// An acknowledgement may be applied after a rewind, when the durable has a new dispatch. The next
// message of its key is still delivered.
func TestSettlementBehindRewind(t *testing.T) {
	r := newRig(t)
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)}}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, All: &statepb.Rules{}, Durables: []*statepb.Rules{{Durable: delays, KeyOrder: true}}}}}))
	old := r.subscribe(delays, 1, 100)
	r.publish(4) // 1 and 4 have the same key
	r.learn()
	old.wantIDs(t, 1, 2, 3)
	r.seal(store.AppendRewind(nil, delays, &statepb.Start{Id: 5}))
	r.s.Settle(old.ID, Settlement{Acks: []Range{{First: 1, Last: 1}}, Now: true}, r.now())
	r.seal()
	r.commit()
	s := r.subscribe(delays, 1, 100)
	r.learn()
	r.commit()
	r.settle()
	r.learn()
	s.wantIDs(t, 2, 3, 4)
}

// Message 3 waits for a back-off, and 4 has failed for good. So the leader looks past both. Then 3 becomes due during a replay.
func TestDueMessageDoesNotPassReplay(t *testing.T) {
	r := newRig(t)
	rules := &statepb.StoreRules{Store: flights, All: &statepb.Rules{}, Durables: []*statepb.Rules{{Durable: delays, MaxDeliveries: 2}}}
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)}}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}))
	old := r.subscribe(delays, 1, 100)
	r.publish(4)
	r.nack(old, 4)
	r.nack(old, 4)
	r.s.Settle(old.ID, Settlement{Acks: []Range{{First: 1, Last: 2}}, Nacks: []Nack{{Range: Range{First: 3, Last: 3}, Delay: 10e9}}, Now: true}, r.now())
	r.settle()
	r.run(store.AppendRewind(nil, delays, &statepb.Start{Id: 1}))
	s := r.subscribe(delays, 1, 100)
	r.passBy(11 * time.Second)
	s.wantIDs(t)
	r.run(store.AppendBackfill(nil, &statepb.Backfill{Durable: delays, Next: 1, End: 4, All: true}))
	s.wantIDs(t, 1, 2, 3)
}
