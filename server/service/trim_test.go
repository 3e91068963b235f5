package service

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/store"
)

// trimRig returns a leader whose durable delays keeps two waiting messages, and a holder of the messages 1 to 3.
func trimRig(t *testing.T, level store.Level, rules *statepb.Rules) (*rig, *subscriber) {
	rules.SpareHeld = true
	if rules.ByteLimit == 0 {
		rules.MessageLimit = 2
	}
	r := queueRig(t, rules)
	r.run(store.AppendRaise(nil, level))
	s := r.holder(delays, 7, 3)
	for range 3 {
		r.publish(1)
	}
	s.wantIDs(t, 1, 2, 3)
	return r, s
}

func TestHeldMessagesCountForNoLimit(t *testing.T) {
	for _, rules := range []*statepb.Rules{{}, {Priorities: 2}, {ByteLimit: 2 * uint64(len(batch(1)))}} {
		r, s := trimRig(t, store.LevelTrim, rules)
		for range 3 {
			r.publish(1)
		}
		r.holder(delays, 8, 2).wantIDs(t, 5, 6)
		r.s.Settle(s.ID, nack(1, 0, Released), r.now())
		r.settle()
		r.holder(delays, 9, 9).wantIDs(t, 1)
	}
}

func TestHeldMessagesCountAtLevel2(t *testing.T) {
	r, s := trimRig(t, store.LevelQueues, &statepb.Rules{})
	r.s.Settle(s.ID, nack(1, 0, Released), r.now())
	r.wantLeaving(store.Discarded, false, 1)
}

func TestReturnedMessageCountsAgain(t *testing.T) {
	r, s := trimRig(t, store.LevelTrim, &statepb.Rules{DeadLetter: letters, DeadLetterDiscarded: true})
	r.publish(2)
	r.wantLeaving(store.Discarded, true)
	r.s.Settle(s.ID, nack(2, 0, Released), r.now())
	r.wantLeaving(store.Discarded, true, 2)
	r.holder(delays, 8, 9).wantIDs(t, 4, 5)
}

func TestNewLeaderTrimsAfterItsHoldersHaveReturned(t *testing.T) {
	r, _ := trimRig(t, store.LevelTrim, &statepb.Rules{})
	r.publish(2)
	r.unlead()
	r.lead()
	r.settle()
	if n := r.pending(delays); n != 5 {
		t.Fatalf("%d of 5 messages are left before the holder has returned", n)
	}
	r.holder(delays, 7, 0, has(1, 2))
	r.holder(delays, 8, 9).wantIDs(t, 4, 5)
	if n := r.pending(delays); n != 4 {
		t.Fatalf("%d messages are left, want two held and two waiting ones", n)
	}
}
