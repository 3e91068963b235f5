package service

import (
	"errors"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// holdersRig is a rig with the level of holders.
func holdersRig(t *testing.T) *rig {
	r := newRig(t)
	r.run(store.AppendRaise(nil, store.LevelHolders))
	return r
}

// holder attaches a subscriber with a holder id, and with credit for n messages.
func (r *rig) holder(durable, holder, n uint64, held ...Held) *subscriber {
	r.t.Helper()
	r.next++
	if err := r.s.Supersede(&Subscription{ID: r.next, Durable: durable, Process: holder, Holder: holder, Stream: r.next}, nil, r.now()); err != nil {
		r.t.Fatal(err)
	}
	s := r.make(durable, holder)
	s.Holder, s.Stream, s.Resumes, s.Held = holder, s.ID, len(held) > 0, held
	if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: n, Bytes: 1 << 20}); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
	return s
}

func has(first, last message.ID) Held { return Held{Range: Range{First: first, Last: last}} }

func (r *rig) changeLeader() {
	r.t.Helper()
	r.unlead()
	r.lead()
	r.settle()
}

func (r *rig) wantHolders(want ...uint64) {
	r.t.Helper()
	if d, _ := r.s.Durable(delays); !slices.Equal(d.Holders(), want) {
		r.t.Fatalf("the record lists the holders %v, want %v", d.Holders(), want)
	}
}

func (s *subscriber) wantCount(t testing.TB, want Count) {
	t.Helper()
	if got := s.counts(want.ID); len(got) == 0 && want != (Count{ID: want.ID}) || len(got) > 0 && got[len(got)-1] != want {
		t.Fatalf("counts %v, want %v", got, want)
	}
}

func TestNewLeaderWaitsForHolders(t *testing.T) {
	r := holdersRig(t)
	r.publish(6)
	r.holder(delays, 1, 3).wantIDs(t, 1, 2, 3)
	r.holder(delays, 2, 2).wantIDs(t, 4, 5)
	r.changeLeader()
	b := r.holder(delays, 2, 10, has(4, 5))
	r.publish(1)
	b.wantIDs(t)
	r.pass(defaultPatience / bypassPart)
	b.wantIDs(t, 7) // only what no leader has delivered
	a := r.holder(delays, 1, 0, has(1, 2))
	b.wantIDs(t, 7, 3, 6)
	if a.Kept != 2 || r.s.Held(a.ID) != 2 || r.s.Held(b.ID) != 5 {
		t.Errorf("a has kept %d and holds %d, b holds %d", a.Kept, r.s.Held(a.ID), r.s.Held(b.ID))
	}
	r.s.Leave(a.ID, []Range{{First: 1, Last: 1}})
	r.settle()
	b.wantCount(t, Count{ID: 1, Ended: 1, Possible: 1})
	b.wantCount(t, Count{ID: 2, Possible: 1})
	r.wantHolders(2)
}

func TestHolderThatNeverReturns(t *testing.T) {
	for _, suspend := range []bool{false, true} {
		r := holdersRig(t)
		r.publish(2)
		r.holder(delays, 1, 2)
		r.changeLeader()
		b := r.holder(delays, 2, 10)
		if suspend { // the holder cannot return meanwhile
			r.run(store.AppendSuspend(nil, 0))
			r.pass(10 * defaultPatience)
			r.run(store.AppendResume(nil))
		}
		r.pass(defaultPatience - millisecond)
		b.wantIDs(t)
		r.pass(millisecond)
		b.wantIDs(t, 1, 2)
		b.wantCount(t, Count{ID: 1, Possible: 1})
		r.wantHolders(2)
		late := r.holder(delays, 1, 0, has(1, 2))
		if late.Kept != 0 {
			t.Errorf("it has taken %d messages from another subscriber", late.Kept)
		}
		var got answer
		m := acks(1, 2)
		m.Done, m.Now = got.set, true
		r.s.Settle(late.ID, m, r.now())
		if r.settle(); got != (answer{done: true}) || r.pending(delays) != 2 {
			t.Errorf("its late acknowledgement gets %+v, and leaves %d of 2 messages", got, r.pending(delays))
		}
	}
}

// A leader that delivered before the record lists the subscriber would leave its successor in the dark.
func TestHolderIsListedBeforeItsFirstMessage(t *testing.T) {
	r := holdersRig(t)
	r.holder(delays, 1, 0)
	r.publish(1)
	s := r.make(delays, 2)
	s.Holder = 2
	if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 1, Bytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	r.s.Settled(true, r.now())
	s.wantIDs(t)
	r.settle()
	s.wantIDs(t, 1)
}

// A takeover within a group needs one entry for both the holder and the owner of its first messages.
func TestHolderOfAGroupIsListedWithItsFirstMessage(t *testing.T) {
	r := holdersRig(t)
	r.rule(&statepb.Rules{ByGroup: true})
	r.run(joinM1(1, 0))
	r.holder(delays, 1, 0)
	r.publish(1)
	s := r.make(delays, 2)
	s.Holder, s.Group, s.Member = 2, "M1", 1
	if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 1, Bytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	r.s.Settled(true, r.now())
	s.wantIDs(t)
	r.seal()
	r.commit()
	r.wantHolders(2)
	s.wantIDs(t, 1)
}

func TestClaimOfAnEndedDelivery(t *testing.T) {
	r := holdersRig(t)
	r.publish(2)
	a := r.holder(delays, 1, 2)
	r.s.Settle(a.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}}}}, r.now())
	r.holder(delays, 2, 1).wantIDs(t, 1)
	r.changeLeader()
	a = r.holder(delays, 1, 0, has(1, 2), has(3, 1<<20))
	b := r.holder(delays, 2, 0, Held{Range: Range{First: 1, Last: 1}, Failed: 1})
	if a.Kept != 1 || b.Kept != 1 {
		t.Errorf("a keeps %d messages, and b %d", a.Kept, b.Kept)
	}
}

func TestSubscriberThatIsAway(t *testing.T) {
	for _, durable := range []uint64{audit, delays} {
		r := holdersRig(t)
		r.publish(3)
		r.s.Await(r.holder(durable, 1, 3).ID, r.now())
		r.pass(defaultPatience - millisecond)
		a := r.holder(durable, 1, 5, has(1, 1))
		a.wantIDs(t, 2, 3)
		a.wantCount(t, Count{ID: 2}) // the program has not seen it

		r.s.Await(a.ID, r.now())
		r.pass(defaultPatience)
		b := r.holder(durable, 2, 5)
		b.wantIDs(t, 1, 2, 3)
		b.wantCount(t, Count{ID: 1, Possible: 1, Lost: 1})
	}
}

func TestStandbyWaitsForASubscriberThatIsAway(t *testing.T) {
	r := holdersRig(t)
	a := r.holder(audit, 1, 3)
	turns := 0
	x := &Standby{Subscription: &Subscription{ID: 99, Durable: audit, Process: 2}, Turn: func() { turns++ }}
	if waits, err := r.s.Wait(x); !waits || err != nil {
		t.Fatal(waits, err)
	}
	r.s.Withdraw(a.Subscription)
	r.s.Await(a.ID, r.now())
	if r.pass(defaultPatience - millisecond); turns != 0 {
		t.Fatal("the standby has its turn too early")
	}
	if r.pass(millisecond); turns != 1 {
		t.Fatal("the standby has no turn")
	}
}

func TestOwnEarlierStreamIsNoRival(t *testing.T) {
	r := holdersRig(t)
	r.publish(2)
	first := r.holder(audit, 1, 2)
	second := r.holder(audit, 1, 2, has(1, 1))
	first.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
	second.wantIDs(t, 2)
	if err := r.s.Supersede(first.Subscription, nil, r.now()); !errors.Is(err, ErrOtherStream) {
		t.Errorf("a stream that was delayed on its way: %v", err)
	}
	next := &Subscription{ID: 99, Durable: audit, Process: 1, Holder: 7}
	if err := r.s.Supersede(next, nil, r.now()); err != nil || r.s.Claim(next) {
		t.Errorf("the client has two subscriptions: %v", err)
	}
	if err := r.s.Supersede(next, []uint64{1}, r.now()); err != nil || !r.s.Claim(next) {
		t.Errorf("a closed subscription keeps its durable: %v", err)
	}
}

func TestHolderKeepsItsMessagesInASuspension(t *testing.T) {
	r := holdersRig(t)
	r.publish(2)
	a, b := r.holder(delays, 1, 2), r.holder(delays, 2, 2)
	r.run(store.AppendSuspend(nil, 0))
	r.awaitQuiet().want(t, 1, 2, nil)
	r.run(store.AppendResume(nil))
	a.wantIDs(t, 1, 2)
	b.wantIDs(t)
}

func TestShortDelaySurvivesTheLeader(t *testing.T) {
	r := holdersRig(t)
	r.publish(1)
	a := r.holder(audit, 1, 1)
	r.s.Settle(a.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, Delay: 500 * millisecond}}}, r.now())
	r.settle()
	r.changeLeader()
	a = r.holder(audit, 1, 1)
	r.pass(499 * millisecond)
	a.wantIDs(t)
	r.pass(500 * millisecond)
	a.wantIDs(t, 1)
}

// work acknowledges what a subscriber gets, in order, until it gets the poison. Then it crashes.
func (r *rig) work(s *subscriber, poison message.ID) (crashed bool) {
	for done := 0; done < len(s.ids()); done++ {
		id := s.ids()[done]
		if id == poison {
			r.s.Detach(s.ID)
			r.settle()
			return true
		}
		r.s.Settle(s.ID, Settlement{Acks: []Range{{First: id, Last: id}}, Now: true}, r.now())
		r.s.Grant(s.ID, dispatch.Credit{Messages: 1, Bytes: 100})
		r.settle()
	}
	return false
}

func (r *rig) limitDeliveries(durable uint64, n uint32) {
	r.t.Helper()
	set := &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, Durables: []*statepb.Rules{{Durable: durable, MaxDeliveries: n}}}}}
	if got := r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{{Id: flights, Name: "flights", Durables: []*statepb.Durable{
		{Id: audit, Name: "audit", Kind: uint32(perdurepb.Kind_KIND_STANDARD)}, {Id: delays, Name: "delays", Kind: uint32(perdurepb.Kind_KIND_SHARED)},
	}}}}, set)); got.Code != store.OK {
		r.t.Fatal(got)
	}
}

func TestOnlyThePoisonFails(t *testing.T) {
	for _, durable := range []uint64{audit, delays} {
		for _, most := range []uint32{0, 1, 3} {
			r := holdersRig(t)
			r.limitDeliveries(durable, most)
			r.publish(20)
			crashes := 0
			for crashes < 6 && r.work(r.holder(durable, uint64(1+crashes), 8), 5) {
				crashes++
			}
			d, _ := r.s.Durable(durable)
			for id := message.ID(6); id <= 20; id++ {
				if failed, _ := d.Counts(id); failed > 0 {
					t.Errorf("max_deliveries %d: message %d has failed", most, id)
				}
			}
			failed, _ := d.Counts(5)
			if most == 0 && failed != 0 || most > 0 && (failed != most || crashes != int(most)+2 || r.pending(durable) != 1) {
				t.Errorf("max_deliveries %d: %d crashes, %d failures, %d messages pending", most, crashes, failed, r.pending(durable))
			}
		}
	}
}

// Without a limit or a back-off, a failure would not take the cause out of the way.
func TestSuspectsWithoutTrials(t *testing.T) {
	r := holdersRig(t)
	r.publish(4)
	busy := r.holder(delays, 1, 1)
	for round := range uint64(3) {
		s := r.holder(delays, 2+round, 3)
		s.wantIDs(t, 2, 3, 4)
		r.s.Detach(s.ID)
	}
	r.s.Grant(busy.ID, dispatch.Credit{Messages: 9, Bytes: 1 << 20})
	r.settle()
	busy.wantIDs(t, 1, 2, 3, 4)
	busy.wantCount(t, Count{ID: 4, Possible: 3, Lost: 3})
}

// A program that settles only whole batches must not wait for ever, and one that crashes late must be caught.
func TestTrialsEnd(t *testing.T) {
	r := holdersRig(t)
	r.limitDeliveries(delays, 2)
	r.publish(3)
	r.s.Detach(r.holder(delays, 9, 3).ID)
	s := r.holder(delays, 1, 3)
	for round := range 3 {
		r.s.Detach(s.ID)
		s = r.holder(delays, uint64(2+round), 3)
		r.pass(defaultPatience<<round - millisecond)
		s.wantIDs(t, 1)
		r.pass(millisecond)
		s.wantIDs(t, 1, 2, 3)
		s.wantCount(t, Count{ID: 3, Possible: uint32(2 + round), Lost: uint32(2 + round)})
	}
}

func TestSuspectsDoNotWaitForEverForABusySubscriber(t *testing.T) {
	r := holdersRig(t)
	r.limitDeliveries(delays, 2)
	r.publish(3)
	r.s.Detach(r.holder(delays, 9, 2).ID)
	a, b := r.holder(delays, 1, 2), r.holder(delays, 2, 9)
	r.s.Detach(a.ID)
	r.settle()
	b.wantIDs(t, 3)
	r.pass(defaultPatience)
	b.wantIDs(t, 3, 1, 2)
}

// A silent subscriber may never have got the message.
func TestSilenceFailsOnlyASuspect(t *testing.T) {
	r := holdersRig(t)
	r.publish(1)
	for i, want := range []Count{{ID: 1}, {ID: 1, Possible: 1, Lost: 1}, {ID: 1, Ended: 1, Possible: 1, Lost: 1}} {
		s := r.holder(delays, uint64(1+i), 5)
		s.wantCount(t, want)
		r.s.Lose(s.ID)
	}
}

func TestCancelledHandlerHasNotFailed(t *testing.T) {
	r := holdersRig(t)
	r.limitDeliveries(delays, 1)
	r.publish(1)
	s := r.holder(delays, 1, 2)
	r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, How: Cancelled}}}, r.now())
	r.settle()
	s.wantCount(t, Count{ID: 1, Possible: 1})
	r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, Reason: "card declined"}}}, r.now())
	r.settle()
	if f, _, ok := r.s.NextFailures(9, r.now()); !ok || f.Messages[0].Reason != "card declined" || f.Messages[0].Rejected {
		t.Errorf("%+v", f)
	}
}

func TestWithheldMessageThatHasFailedStaysParked(t *testing.T) {
	r := holdersRig(t)
	r.limitDeliveries(delays, 1)
	r.publish(2)
	r.nack(r.holder(delays, 1, 1), 1)
	r.changeLeader()
	r.holder(delays, 1, 5).wantIDs(t, 2)
}

// A server with --load compares a suspended cluster with the file that was saved from it.
func TestSubscribersLeaveASuspendedStateAlone(t *testing.T) {
	r := holdersRig(t)
	r.publish(3)
	a, b, c := r.holder(delays, 1, 2), r.holder(delays, 2, 1), r.holder(delays, 3, 9)
	r.run(store.AppendSuspend(nil, 0))
	before := r.s.Applied()
	r.s.Detach(a.ID)
	r.s.Leave(b.ID, []Range{{First: 3, Last: 3}})
	if r.settle(); r.s.Applied() != before {
		t.Error("the service has issued commands")
	}
	r.run(store.AppendResume(nil))
	c.wantIDs(t, 1, 2, 3)
	c.wantCount(t, Count{ID: 2, Possible: 1, Lost: 1})
	c.wantCount(t, Count{ID: 3, Ended: 1})
	r.wantHolders(3)
}

func TestNackIsStoredBeforeTheRedelivery(t *testing.T) {
	r := holdersRig(t)
	r.publish(1)
	a, b := r.holder(delays, 1, 1), r.holder(delays, 2, 1)
	r.s.Settle(a.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}}}}, r.now())
	r.s.Settled(true, r.now())
	b.wantIDs(t)
	r.settle()
	b.wantIDs(t, 1)
}

// A suspect that fails in the usual way must not need one trial after the other.
func TestSuspectThatItsSubscriberOutlives(t *testing.T) {
	for _, how := range []Given{Failed, Released} {
		r := holdersRig(t)
		r.limitDeliveries(delays, 100)
		r.publish(2)
		r.s.Lose(r.holder(delays, 9, 2).ID)
		r.s.Lose(r.holder(delays, 1, 2).ID)
		r.run(store.AppendSettle(nil, delays, []Range{{First: 2, Last: 2}}))
		r.publish(1)
		s := r.holder(delays, 2, 9)
		s.wantIDs(t, 1)
		r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, How: how}}}, r.now())
		if r.settle(); r.s.Held(s.ID) != 2 {
			t.Errorf("the subscriber has got only %v", s.ids())
		}
	}
}

func TestSuspectThatItsHolderClaims(t *testing.T) {
	r := holdersRig(t)
	r.publish(1)
	r.s.Lose(r.holder(delays, 1, 1).ID)
	r.s.Lose(r.holder(delays, 1, 1, has(1, 1)).ID)
	r.holder(delays, 2, 1).wantCount(t, Count{ID: 1, Possible: 2, Lost: 2})
}

func TestActiveStandbyResumes(t *testing.T) {
	r := holdersRig(t)
	a := r.holder(audit, 1, 3)
	r.s.Await(a.ID, r.now())
	again := &Subscription{ID: 99, Durable: audit, Process: 1, Holder: 1}
	if waits, err := r.s.Wait(&Standby{Subscription: again}); waits || err != nil || !r.s.HasTurn(again) {
		t.Errorf("it has no turn: waits %t, %v", waits, err)
	}
}

func TestHandlersThatAreCancelledTogetherCountOnce(t *testing.T) {
	r := holdersRig(t)
	r.publish(3)
	a := r.holder(delays, 1, 3)
	r.s.Settle(a.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, How: Cancelled}, {Range: Range{First: 3, Last: 3}, How: Cancelled}}}, r.now())
	r.holder(delays, 2, 3).wantCount(t, Count{ID: 1, Possible: 1})
}

func TestLetterOfACrashSaysSo(t *testing.T) {
	r := holdersRig(t)
	r.limitDeliveries(delays, 1)
	r.publish(1)
	r.s.Detach(r.holder(delays, 1, 3).ID)
	r.settle()
	if f, _, ok := r.s.NextFailures(9, r.now()); !ok || !strings.Contains(f.Messages[0].Reason, "crashed") {
		t.Errorf("%+v", f)
	}
}
