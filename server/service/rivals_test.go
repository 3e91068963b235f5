package service

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
)

// withBacklog runs a test on a backlog that is longer than one raise of the watermark, without and with priorities.
func withBacklog(t *testing.T, test func(*testing.T, *rig)) {
	for name, levels := range map[string]uint32{"plain": 0, "priorities": 2} {
		t.Run(name, func(t *testing.T) {
			r := queueRig(t, &statepb.Rules{Priorities: levels})
			r.publish(5000)
			test(t, r)
		})
	}
}

func TestLoneConsumerKeepsItsOrder(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.holder(delays, 1, 1).wantIDs(t, 1)
		var s *subscriber
		for range 2 { // the second leader must not take the successor for a rival
			r.changeLeader()
			s = r.holder(delays, 2, 3)
			r.pass(defaultPatience - millisecond)
			s.wantIDs(t)
		}
		r.pass(millisecond)
		s.wantIDs(t, 1, 2, 3)
	})
}

func TestLoneConsumerWaitsForOneThatIsAway(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.s.Await(r.holder(delays, 1, 2).ID, r.now())
		s := r.holder(delays, 2, 3)
		r.pass(defaultPatience)
		s.wantIDs(t, 1, 2, 3)
	})
}

func TestNobodyWaitsForASubscriberWithoutCredit(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.holder(delays, 1, 1)
		r.holder(delays, 2, 0)
		r.changeLeader()
		r.holder(delays, 1, 2, has(1, 1)).wantIDs(t, 2, 3)
	})
}

func TestNobodyWaitsForAHolderThatCanHaveNothing(t *testing.T) {
	r := holdersRig(t)
	r.holder(delays, 1, 1)
	r.changeLeader()
	r.publish(1)
	r.holder(delays, 2, 1).wantIDs(t, 1)
	r.wantHolders(2)
}

func TestRivalsThatReturnKeepTheOrder(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.holder(delays, 1, 1)
		r.holder(delays, 2, 1)
		r.changeLeader()
		s := r.holder(delays, 1, 2, has(1, 1))
		r.pass(100 * millisecond)
		r.holder(delays, 2, 0, has(2, 2))
		s.wantIDs(t, 3, 4)
	})
}

func TestRivalsPassAnAbsentHolder(t *testing.T) {
	for name, holders := range map[string][]uint64{"one returns": {1}, "two are new": {3, 4}} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, func(t *testing.T, r *rig) {
				r.holder(delays, 1, 1)
				r.holder(delays, 2, 1)
				r.changeLeader()
				var s *subscriber
				for _, id := range holders {
					s = r.holder(delays, id, 1)
				}
				r.pass(249 * millisecond)
				s.wantIDs(t)
				r.pass(millisecond)
				if got := s.ids(); len(got) != 1 || got[0] <= r.s.Withheld(delays) {
					t.Fatalf("the subscriber has %v, and the leader withholds up to %v", got, r.s.Withheld(delays))
				}
			})
		})
	}
}

// An urgent message raises the watermark of the durable beyond the whole backlog. No holder can have all of that.
func TestLeaderWithholdsByLevel(t *testing.T) {
	r := queueRig(t, &statepb.Rules{Priorities: 2})
	r.publish(5000)
	r.publishLevels(1)
	r.holder(delays, 1, 1).wantIDs(t, 5001)
	r.holder(delays, 2, 1).wantIDs(t, 1)
	r.changeLeader()
	s := r.holder(delays, 2, 1, has(1, 1))
	r.pass(defaultPatience / bypassPart)
	s.wantIDs(t, 65)
}

func TestKeepOrderStopsRivals(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.holder(delays, 1, 1)
		r.holder(delays, 2, 1)
		r.changeLeader()
		orderly := r.make(delays, 3)
		orderly.KeepOrder = true
		if err := r.s.Attach(orderly.Subscription, dispatch.Credit{}); err != nil {
			t.Fatal(err)
		}
		s := r.holder(delays, 1, 2, has(1, 1))
		r.pass(defaultPatience - millisecond)
		r.pass(millisecond)
		s.wantIDs(t, 2, 3)
	})
}

// accuse makes suspects of the first n messages.
func (r *rig) accuse(n uint64) {
	r.t.Helper()
	r.limitDeliveries(delays, 2)
	for holder := range uint64(2) {
		s := r.holder(delays, 100+holder, n)
		if r.s.Held(s.ID) != n {
			r.t.Fatalf("after %d losses, the subscriber gets only %v", holder, s.ids())
		}
		r.s.Detach(s.ID)
	}
}

func TestOthersContinueDuringTrials(t *testing.T) {
	r := holdersRig(t)
	r.publish(6)
	r.accuse(3)
	a, b := r.holder(delays, 1, 9), r.holder(delays, 2, 9)
	a.wantIDs(t, 1)
	b.wantIDs(t, 4, 5, 6)
	r.work(a, 3)
	a.wantIDs(t, 1, 2, 3)
	r.wantFailures(delays, 3, 1)
}

func TestOneOfTheBusyWorkersBecomesIdleForATrial(t *testing.T) {
	r := holdersRig(t)
	r.publish(3)
	a, b := r.holder(delays, 1, 1), r.holder(delays, 2, 2)
	r.publish(4)
	r.accuse(2)
	r.s.Grant(a.ID, dispatch.Credit{Messages: 9})
	r.s.Grant(b.ID, dispatch.Credit{Messages: 9})
	r.settle()
	b.wantIDs(t, 2, 3, 6, 7)
	r.s.Settle(a.ID, acks(1, 1), r.now())
	r.settle()
	a.wantIDs(t, 1, 4)
	r.pass(defaultPatience)
	if held, _ := r.s.Unacked(delays); held != 6 {
		t.Errorf("after the trials, the subscribers have %v and %v", a.ids(), b.ids())
	}
}

// The worker settles once a second, so no single trial is long.
func TestTrialsTogetherAreBounded(t *testing.T) {
	r := holdersRig(t)
	r.publish(200)
	r.accuse(200)
	s := r.holder(delays, 1, 200)
	for id := range message.ID(5) {
		r.pass(1e9)
		r.s.Settle(s.ID, acks(1+id, 1+id), r.now())
		r.settle()
	}
	if len(s.ids()) != 200 {
		t.Errorf("after 5 s, the worker has got %v", s.ids())
	}
}

func TestLeaderWithholdsAboutASecondOfWork(t *testing.T) {
	withBacklog(t, func(t *testing.T, r *rig) {
		r.holder(delays, 2, 1).wantIDs(t, 1)
		s := r.holder(delays, 1, 1)
		next := message.ID(2)
		work := func(n int, each int64) (room message.ID) {
			for range n {
				r.pass(each)
				r.s.Settle(s.ID, acks(next, next), r.now())
				r.s.Grant(s.ID, dispatch.Credit{Messages: 1})
				next++
			}
			d, _ := r.s.Machine.Durable(delays)
			return d.Delivered() - next
		}
		if room := work(300, millisecond/10); room < 512 {
			t.Errorf("a fast worker has room for %d messages, and so needs many raises", room)
		}
		if room := work(2000, 50*millisecond); room > 100 {
			t.Errorf("a new leader would withhold %d messages from a worker that does 20 a second", room)
		}
	})
}

// The worker holds tasks for next week, and is deployed once a day.
func TestRareDeploymentsDoNotLengthenTrials(t *testing.T) {
	r := holdersRig(t)
	r.publish(3)
	r.accuse(3)
	for day := range 6 {
		s := r.holder(delays, uint64(1+day), 9)
		r.pass(defaultPatience)
		s.wantIDs(t, 1, 2, 3)
		r.pass(24 * 3600e9)
		r.s.Detach(s.ID)
	}
}
