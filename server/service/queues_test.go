package service

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// queueRig returns a leader of level 2 whose durable delays has rules.
func queueRig(t *testing.T, rules *statepb.Rules) *rig {
	r := newRig(t)
	r.run(store.AppendRaise(nil, store.LevelQueues))
	rules.Priority = "p"
	r.limit(2, rules)
	return r
}

// publishLevels stores a batch whose messages have these levels.
func (r *rig) publishLevels(levels ...int) store.Result {
	r.t.Helper()
	var b message.Builder
	for _, level := range levels {
		var m message.Message
		m.SetInt("p", int64(level))
		if err := b.Add(&m); err != nil {
			r.t.Fatal(err)
		}
	}
	return r.run(store.AppendPublish(nil, flights, 0, 0, 0, b.AppendTo(nil, message.Options{})))
}

func (r *rig) grant(s *subscriber, n uint64) {
	r.s.Grant(s.ID, dispatch.Credit{Messages: n, Bytes: 1 << 20})
	r.settle()
}

// wantLeaving checks which messages the leader would remove now.
func (r *rig) wantLeaving(why store.Why, letter bool, want ...message.ID) {
	r.t.Helper()
	r.passBy(2 * minPostpone)
	f, _, _ := r.s.NextFailures(100, r.now())
	var got []message.ID
	for _, m := range f.Messages {
		if got = append(got, m.ID); m.Why != why || m.Letter != letter || (f.To == letters) != letter {
			r.t.Fatalf("%+v leaves for store %d", m, f.To)
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%v leave, want %v", got, want)
	}
}

// A worker takes one message at a time, and always gets the first one of the highest level that is due.
func TestTheHighestDueLevelGoesFirst(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 52))
		r := queueRig(t, &statepb.Rules{Priorities: 32})
		s, waiting, delayed := r.holder(delays, 7, 0), map[message.ID]int{}, map[message.ID]int{}
		held := map[message.ID]int{}
		for step := range 300 {
			switch op := rng.IntN(20); {
			case op < 3:
				levels := make([]int, []int{1, 5, 1500}[min(rng.IntN(3), rng.IntN(9))])
				for i := range levels {
					levels[i] = []int{0, rng.IntN(32)}[min(1, rng.IntN(1+2000/len(levels)))]
				}
				first := r.publishLevels(levels...).First
				for i, level := range levels {
					waiting[first+message.ID(i)] = level
				}
			case op == 3:
				var claims []Held
				for _, id := range sorted(held) {
					claims = append(claims, Held{Range: Range{First: id, Last: id}, Failed: 1000})
				}
				r.changeLeader()
				s = r.holder(delays, 7, 0, claims...)
			case op == 4:
				r.passBy(2 * time.Second)
				for id, level := range delayed {
					waiting[id] = level
				}
				clear(delayed)
			case op < 11 && len(held) > 0:
				id := sorted(held)[rng.IntN(len(held))]
				settlement := acks(id, id)
				switch rng.IntN(4) {
				case 0:
					settlement, waiting[id] = nack(id, 0, Released), held[id]
				case 1:
					settlement, waiting[id] = Settlement{Nacks: []Nack{{Range: Range{First: id, Last: id}}}}, held[id]
				case 2:
					settlement, delayed[id] = Settlement{Nacks: []Nack{{Range: Range{First: id, Last: id}, Delay: 1e9}}}, held[id]
				}
				settlement.Now = true
				delete(held, id)
				r.s.Settle(s.ID, settlement, r.now())
				r.settle()
			case len(waiting) > 0:
				var want message.ID
				highest := -1
				for id, level := range waiting {
					if level > highest || level == highest && id < want {
						want, highest = id, level
					}
				}
				s.got = nil
				if r.grant(s, 1); !slices.Equal(s.ids(), []message.ID{want}) {
					t.Fatalf("seed %d, step %d: the worker gets %v, want %v of level %d", seed, step, s.ids(), want, waiting[want])
				}
				held[want] = waiting[want]
				delete(waiting, want)
			}
		}
	}
}

// The ids of a delivery ascend, and a whole batch is sent as it is stored. So neither may mix the order of the levels.
func TestTheLevelsOfOneBatchArriveInOrder(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 3})
	r.publishLevels(0, 1, 2, 1, 0)
	s := r.holder(delays, 7, 5)
	for _, d := range s.got {
		if !slices.IsSortedFunc(d.Ranges, func(a, b Range) int { return int(a.First) - int(b.First) }) {
			t.Errorf("a delivery has the ids %v", d.Ranges)
		}
	}
	s.wantIDs(t, 3, 2, 4, 1, 5)
}

// A holder that has not returned may have urgent messages, or may not. Lower levels wait until the leader knows.
func TestNoLevelPassesWithheldMessages(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 3})
	r.publishLevels(1, 1, 1)
	r.holder(delays, 7, 1).wantIDs(t, 1)
	r.changeLeader()
	r.publishLevels(slices.Repeat([]int{0}, 2000)...)
	urgent := r.publishLevels(2).First
	other := r.holder(delays, 8, 4)
	other.wantIDs(t, urgent)
	r.holder(delays, 7, 0, has(1, 1))
	other.wantIDs(t, urgent, 2, 3, 4)
}

func TestAHeldMessageExpiresOnlyWhenItReturns(t *testing.T) {
	for _, letter := range []bool{true, false} {
		r := queueRig(t, &statepb.Rules{MessageTtl: 1e9, DeadLetter: letters, DeadLetterExpired: letter, SpareHeld: !letter})
		r.holder(delays, 7, 3)
		r.publish(5)
		r.passBy(1200 * time.Millisecond)
		r.wantLeaving(store.Expired, letter, 4, 5)
		r.changeLeader()
		r.wantLeaving(store.Expired, letter) // the new leader does not know the holder's messages yet
		s := r.holder(delays, 7, 10, has(1, 3))
		r.s.Settle(s.ID, acks(1, 1), r.now())
		r.s.Settle(s.ID, nack(2, 0, Released), r.now())
		r.wantLeaving(store.Expired, letter, 2, 4, 5)
		s.wantIDs(t)
		if r.pending(delays) != 4 {
			t.Fatalf("%d messages are pending", r.pending(delays))
		}
	}
}

// The next leader must not pass a condemned message of a key, because its holder may still return.
func TestACondemnedMessageKeepsItsKey(t *testing.T) {
	r := queueRig(t, &statepb.Rules{KeyOrder: true, MessageLimit: 1, SpareHeld: true})
	oneKey := func(message.ID) uint64 { return 1 }
	s := r.holder(delays, 7, 1)
	held := r.publish(1).First
	r.learnKeys(oneKey)
	s.wantIDs(t, held)
	r.changeLeader()
	other := r.holder(delays, 8, 1)
	r.publish(1)
	r.learnKeys(oneKey)
	other.wantIDs(t)
	s = r.holder(delays, 7, 0, has(held, held))
	r.learnKeys(oneKey)
	r.s.Settle(s.ID, Settlement{Acks: []Range{{First: held, Last: held}}, Now: true}, r.now())
	r.settle()
	other.wantIDs(t, held+1)
}

func TestDiscardedMessagesLeaveWithoutASubscriber(t *testing.T) {
	r := queueRig(t, &statepb.Rules{MessageLimit: 2, DeadLetter: letters, DeadLetterDiscarded: true})
	calls := 0
	r.s.OnFailed = func() { calls++ }
	r.publish(5)
	r.wantLeaving(store.Discarded, true, 1, 2, 3)
	r.changeLeader()
	r.wantLeaving(store.Discarded, true, 1, 2, 3)
	r.subscribe(delays, 1, 10).wantIDs(t, 4, 5)
	if calls != 2 {
		t.Fatalf("the server was called %d times, want once for each leader", calls)
	}
}

func TestAPurgeSparesHeldMessages(t *testing.T) {
	r := queueRig(t, &statepb.Rules{SpareHeld: true})
	r.holder(delays, 7, 3)
	r.publish(6)
	r.changeLeader()
	var deleted uint64
	purge := func() error {
		return r.s.PurgeUnheld(&statepb.Purge{Durable: delays}, r.now(), func(result store.Result, _ bool) { deleted = result.Last })
	}
	if err := purge(); !errors.Is(err, ErrHoldersUnknown) {
		t.Fatal(err)
	}
	s := r.holder(delays, 7, 0, has(1, 1), has(3, 3))
	if err := purge(); err != nil {
		t.Fatal(err)
	}
	r.grant(s, 5) // too late for the messages that the purge names
	s.wantIDs(t)
	r.s.Settle(s.ID, nack(3, 0, Released), r.now())
	r.settle()
	if s.wantIDs(t, 3); deleted != 4 || r.pending(delays) != 2 {
		t.Fatalf("%d were deleted, and %d are left", deleted, r.pending(delays))
	}
}

// A rewind or a new definition starts the dispatch again. The new one must wait for the purge, too.
func TestAPurgeHaltsTheNextDispatch(t *testing.T) {
	r := queueRig(t, &statepb.Rules{SpareHeld: true})
	r.publish(3)
	r.subscribe(delays, 1, 1)
	if err := r.s.PurgeUnheld(&statepb.Purge{Durable: delays, Last: 2}, r.now(), func(store.Result, bool) {}); err != nil {
		t.Fatal(err)
	}
	r.s.restartDurable(delays)
	r.seal()
	s := r.make(delays, 2)
	if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 5, Bytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	r.s.Settled(true, r.now())
	s.wantIDs(t)
	r.commit()
	r.settle()
	s.wantIDs(t, 1, 3)
}

// New priorities start the dispatch again. A subscriber then names a message whose nack has had no answer, and repeats that nack.
func TestANackBehindNewPrioritiesCountsOnce(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 2})
	r.publish(1)
	s := r.holder(delays, 7, 1)
	r.s.Settle(s.ID, nack(1, 0, Failed), r.now())
	r.seal()
	r.s.restartDurable(delays)
	s = r.make(delays, 7)
	s.Holder, s.Stream, s.Resumes, s.Held = 7, s.ID, true, []Held{has(1, 1)}
	if err := r.s.Attach(s.Subscription, dispatch.Credit{}); !errors.Is(err, cluster.ErrNotLeader) {
		t.Fatalf("before the record has the nack, the subscriber keeps %d messages: %v", s.Kept, err)
	}
	r.commit()
	s = r.holder(delays, 7, 0, has(1, 1))
	r.s.Settle(s.ID, nack(1, 0, Failed), r.now())
	r.settle()
	if failed, _ := r.s.counts(delays, 1); failed != 1 {
		t.Fatalf("%d deliveries have failed", failed)
	}
}

// Each level has its own watermark, which must not end a take early.
func TestATakeGetsSeveralLevels(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 3})
	r.publishLevels(0, 1, 2, 0)
	r.taker(delays).take(3, 3, 2, 1)
}

// One entry ends the priorities and brings them back. Message 1 then has the lowest level, whose lane has passed its id.
func TestPrioritiesThatReturnInTheSameEntryStrandNoMessage(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 2})
	define := func(revision uint64, priorities uint32) []byte {
		shared := &statepb.Durable{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)}
		rules := &statepb.StoreRules{Store: flights, Durables: []*statepb.Rules{{Durable: delays, Priorities: priorities, Priority: "p"}}}
		deploy := &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{{Id: flights, Name: "flights", Durables: []*statepb.Durable{shared}}}}
		return store.AppendDefine(nil, deploy, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}})
	}
	r.publishLevels(1, 0)
	s := r.holder(delays, 7, 2)
	r.s.Settle(s.ID, acks(2, 2), r.now())
	r.s.Settle(s.ID, nack(1, 0, Released), r.now())
	r.passBy(time.Second)
	r.seal(define(3, 0), define(4, 2))
	r.commit()
	r.settle()
	r.holder(delays, 7, 1).wantIDs(t, 1)
}

// A client that has lost an answer with its leader abandons that lease, and takes again in the same frame.
func TestNothingPassesTheMessagesOfAnAbandonedLease(t *testing.T) {
	t.Run("priorities", func(t *testing.T) { takesAgainInOrder(t, &statepb.Rules{Priorities: 3}) })
	t.Run("none", func(t *testing.T) { takesAgainInOrder(t, &statepb.Rules{}) })
}

func takesAgainInOrder(t *testing.T, rules *statepb.Rules) {
	r := queueRig(t, rules)
	r.publishLevels(2, 2, 2, 1, 0)
	lost := r.taker(delays).take(2, 1, 2)
	r.changeLeader()
	r.holder(delays, 7, 0) // the new leader raises its watermarks
	x := r.taker(delays)
	again := Take{Lease: lost + 100, Credit: dispatch.Credit{Messages: 2, Bytes: 1 << 20}, For: 10e9}
	r.s.Call(x.Taker, Call{Abandon: []uint64{lost}, Takes: []Take{again}}, r.now())
	r.settle()
	x.got(again.Lease).wantIDs(t, 1, 2)
}

func TestAMessageThatHasFailedAndExpiredCountsOnce(t *testing.T) {
	r := queueRig(t, &statepb.Rules{MessageTtl: 1e9, MaxDeliveries: 1, DeadLetter: letters, DeadLetterExpired: true})
	s := r.subscribe(delays, 1, 1)
	r.publish(3)
	r.s.Settle(s.ID, nack(1, 0, 0), r.now())
	r.passBy(2 * time.Second)
	r.s.Postpone(delays, "full", r.now())
	if n, _ := r.s.Failed(delays); n != 3 {
		t.Fatalf("%d of 3 messages wait for the dead-letter store", n)
	}
}
