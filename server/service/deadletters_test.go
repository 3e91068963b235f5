package service

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const letters = 2 // a store

// limit gives the durable delays a limit of failed deliveries.
func (r *rig) limit(revision uint64, rules *statepb.Rules) {
	r.t.Helper()
	set := &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: letters, All: &statepb.Rules{}}}}
	if rules != nil {
		rules.Durable = delays
		set.Stores = slices.Insert(set.Stores, 0, &statepb.StoreRules{Store: flights, Durables: []*statepb.Rules{rules}})
	}
	got := r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{
			{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)},
			{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)},
		}},
		{Id: letters, Name: "letters"},
	}}, set))
	if got.Code != store.OK {
		r.t.Fatal(got)
	}
}

func (r *rig) nack(s *subscriber, id message.ID) {
	r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: id, Last: id}}}}, r.now())
	r.s.Grant(s.ID, dispatch.Credit{Messages: 1, Bytes: 100})
	r.settle()
}

// bury does what package server does with failed messages, if they are only deleted.
func (r *rig) bury(f Failures) {
	r.t.Helper()
	in := &statepb.SettleIn{Durable: f.Durable, Why: 1 + uint32(store.Failed), Strict: true}
	for _, m := range f.Messages {
		in.Ranges = append(in.Ranges, uint64(m.ID), uint64(m.ID))
	}
	if got := r.run(store.AppendTransact(nil, 0, 0, 0, &statepb.Transact{Settles: []*statepb.SettleIn{in}})); got.Code != store.OK {
		r.t.Fatal(got)
	}
	r.s.Buried(f.Durable)
}

// A message that always fails is parked and reported, and the others are delivered. A new leader
// reports it although the durable has no subscriber.
func TestFailedMessagesAreReported(t *testing.T) {
	r := newRig(t)
	calls := 0
	r.s.OnFailed = func() { calls++ }
	r.limit(2, &statepb.Rules{MaxDeliveries: 2, DeadLetter: letters})
	s := r.subscribe(delays, 1, 3)
	r.publish(5)
	r.nack(s, 2)
	if _, _, ok := r.s.NextFailures(10, r.now()); ok || calls != 0 {
		t.Fatal("a message failed after one delivery")
	}
	r.nack(s, 2)
	r.s.Settle(s.ID, Settlement{Rejects: []Reject{{Range: Range{First: 1, Last: 1}, Reason: "no such flight"}}}, r.now())
	r.settle()
	f, _, ok := r.s.NextFailures(10, r.now())
	if !ok || calls != 1 || f.Name != "delays" || f.StoreName != "flights" || f.To != letters || len(f.Messages) != 2 {
		t.Fatalf("%+v, %d calls", f, calls)
	}
	if m := f.Messages[0]; m.ID != 1 || m.Failed != 1 || !m.Rejected || m.Reason != "no such flight" || m.Batch.Count != 5 {
		t.Fatalf("rejected: %+v", m)
	}
	if m := f.Messages[1]; m.ID != 2 || m.Failed != 2 || m.Rejected {
		t.Fatalf("failed: %+v", m)
	}
	// The dead-letter store is full. Others are delivered, and these are tried again later.
	r.s.Postpone(f.Durable, "full", r.now())
	if n, why := r.s.Failed(delays); n != 2 || why != "full" {
		t.Fatalf("%d messages are parked: %s", n, why)
	}
	if _, wait, ok := r.s.NextFailures(10, r.now()); ok || wait != minPostpone {
		t.Fatalf("the next attempt is in %d ns", wait)
	}
	r.s.Grant(s.ID, dispatch.Credit{Messages: 10, Bytes: 1 << 20})
	r.settle()
	s.wantIDs(t, 1, 2, 3, 2, 4, 5)

	r.unlead()
	calls = 0
	r.lead()
	r.settle()
	if f, _, ok = r.s.NextFailures(10, r.now()); !ok || calls != 1 || len(f.Messages) != 1 || f.Messages[0].ID != 2 {
		t.Fatalf("the next leader has %+v, %d calls", f, calls)
	}
	r.bury(f)
	if _, wait, ok := r.s.NextFailures(10, r.now()); ok || wait != 0 || r.pending(delays) != 4 {
		t.Fatalf("%d messages are left", r.pending(delays))
	}
	if d, _ := r.s.Durable(delays); d.Dropped(store.Failed) != 1 {
		t.Fatal("the failed message is not counted")
	}
}

// If the definition no longer limits deliveries, parked messages are delivered again. They are
// not deleted for want of a dead-letter store.
func TestParkedMessagesReturnWithoutTheRule(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	s := r.subscribe(delays, 1, 5)
	r.publish(1)
	r.nack(s, 1)
	if n, _ := r.s.Failed(delays); n != 1 {
		t.Fatalf("%d messages are parked", n)
	}
	r.limit(3, nil)
	if f, _, ok := r.s.NextFailures(10, r.now()); ok {
		t.Fatalf("still to be moved: %+v", f)
	}
	r.settle()
	s.wantIDs(t, 1, 1)
}

// A message that cannot be moved does not hold up the failed messages behind it.
func TestFailuresAreSkipped(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	s := r.subscribe(delays, 1, 5)
	r.publish(2)
	r.s.Detach(s.ID)
	r.settle()
	f, _, _ := r.s.NextFailures(1, r.now())
	r.s.Skip(f.Durable, f.Messages[0].ID, "damaged")
	if f, _, ok := r.s.NextFailures(1, r.now()); !ok || f.Messages[0].ID != 2 {
		t.Fatalf("after the skipped one: %+v", f)
	}
	r.s.Skip(f.Durable, 2, "damaged")
	if _, wait, ok := r.s.NextFailures(1, r.now()); ok || wait <= 0 {
		t.Fatalf("the next round is in %d ns", wait)
	}
	r.mono += minPostpone
	if f, _, ok := r.s.NextFailures(1, r.now()); !ok || f.Messages[0].ID != 1 {
		t.Fatalf("the next round begins with %+v", f)
	}
}

// Rejected messages keep their reasons, although the durable never runs out of failed messages.
func TestReasonsOfManyRejects(t *testing.T) {
	const step, maxReasons = 1024, 1 << 14
	r := newRig(t)
	s := r.subscribe(delays, 1, 2*maxReasons)
	for range maxReasons/step + 1 {
		first := r.publish(step).First
		r.s.Settle(s.ID, Settlement{Rejects: []Reject{{Range: Range{First: first, Last: first + step - 1}, Reason: "late"}}}, r.now())
		r.settle()
		f, _, _ := r.s.NextFailures(step, r.now())
		if m := f.Messages[0]; !m.Rejected || m.Reason != "late" {
			t.Fatalf("%+v", m)
		}
		r.bury(f)
	}
}

// Subscribers can reject messages faster than the leader moves them.
func TestReasonsOfRejectsThatWait(t *testing.T) {
	const step, steps = 1024, 20
	r := newRig(t)
	s := r.subscribe(delays, 1, 2*step*steps)
	for range steps {
		first := r.publish(step).First
		r.s.Settle(s.ID, Settlement{Rejects: []Reject{{Range: Range{First: first, Last: first + step - 1}, Reason: "late"}}}, r.now())
		r.settle()
	}
	f, _, _ := r.s.NextFailures(step*steps, r.now())
	if m := f.Messages[len(f.Messages)-1]; len(f.Messages) != step*steps || !m.Rejected || m.Reason != "late" {
		t.Fatalf("%d messages, the last is %+v", len(f.Messages), m)
	}
}

func TestALowerLimitFindsMessagesInTheirBackoff(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 5, DeadLetter: letters, Backoff: []int64{1e9}})
	s := r.subscribe(delays, 1, 5)
	r.publish(2)
	r.nack(s, 1)
	r.limit(3, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters, Backoff: []int64{1e9}})
	r.passBy(2e9)
	s.wantIDs(t, 1, 2)
	if f, _, ok := r.s.NextFailures(10, r.now()); !ok || f.Messages[0].ID != 1 {
		t.Fatalf("%+v", f)
	}
}
