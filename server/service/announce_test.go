package service

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

// idleRig returns a leader whose only subscriber has left. It has given back message 1 unseen, and message 2 has arrived since.
func idleRig(t *testing.T, level store.Level, rules *statepb.Rules) *rig {
	r := queueRig(t, rules)
	r.run(store.AppendRaise(nil, level))
	s := r.holder(delays, 7, 9)
	r.publish(1)
	s.wantIDs(t, 1)
	r.s.Settle(s.ID, nack(1, 0, Released), r.now())
	r.s.Detach(s.ID)
	r.settle()
	r.publish(1)
	return r
}

func (r *rig) possibleDeliveries() (n uint32) {
	d, _ := r.s.Machine.Durable(delays)
	_, first := d.Counts(1)
	_, second := d.Counts(2)
	return first + second
}

func TestNewLeaderMarksNothingAfterTheLastSubscriber(t *testing.T) {
	for _, rules := range []*statepb.Rules{{}, {Priorities: 2}} {
		for level, want := range map[store.Level]uint32{store.LevelIdle - 1: 2, store.LevelIdle: 0} {
			r := idleRig(t, level, rules)
			r.changeLeader()
			if got := r.possibleDeliveries(); got != want {
				t.Errorf("level %d, rules {%v}: %d possible deliveries, want %d", level, rules, got, want)
			}
		}
	}
}

// The dispatcher needs no watermark for a returned message. The next leader must mark it all the same.
func TestNextSubscriberWaitsForTheAnnouncement(t *testing.T) {
	r := idleRig(t, store.LevelIdle, &statepb.Rules{})
	s := r.make(delays, 8)
	deliver := s.Deliver
	s.Deliver = func(out Delivery) {
		d, _ := r.s.Machine.Durable(delays)
		if !d.Announced() {
			t.Error("the leader delivers before its announcement")
		}
		deliver(out)
	}
	err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 9, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	r.settle()
	s.wantIDs(t, 1, 2)
	r.changeLeader()
	if got := r.possibleDeliveries(); got != 2 {
		t.Errorf("%d possible deliveries, want 2", got)
	}
}

func TestDurableIsNotIdleWhileOneSubscriberStays(t *testing.T) {
	r := queueRig(t, &statepb.Rules{})
	r.run(store.AppendRaise(nil, store.LevelIdle))
	stays := r.holder(delays, 7, 9)
	r.publish(1)
	r.s.Detach(r.holder(delays, 8, 9).ID)
	r.settle()
	r.publish(1)
	stays.wantIDs(t, 1, 2)
	r.changeLeader()
	if got := r.possibleDeliveries(); got != 2 {
		t.Errorf("%d possible deliveries, want 2", got)
	}
}

func TestSubscriberGetsABurstBeyondTheLimit(t *testing.T) {
	for _, rules := range []*statepb.Rules{{}, {Priorities: 2}} {
		rules.SpareHeld, rules.MessageLimit = true, 2
		r := queueRig(t, rules)
		r.run(store.AppendRaise(nil, store.LevelTrim))
		s := r.holder(delays, 7, 4)
		r.publish(7)
		s.wantIDs(t, 1, 2, 3, 4)
		r.holder(delays, 8, 9).wantIDs(t, 6, 7)
	}
}
