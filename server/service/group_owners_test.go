package service

import (
	"errors"
	"slices"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const groupLease = 10_000 * millisecond

// newDesertedRig returns a rig in which group M1 has just left message 1 unfinished, and a subscriber
// outside of the group.
func newDesertedRig(t *testing.T) (*rig, *subscriber) {
	r := newRig(t)
	r.rule(&statepb.Rules{ByGroup: true, GroupLease: groupLease})
	member := r.subscribeInM1()
	r.publish(1)
	member.wantIDs(t, 1)
	r.run(leaveM1(1))
	return r, r.subscribe(delays, 2, 10)
}

func TestGroupLeaseEnds(t *testing.T) {
	r, other := newDesertedRig(t)
	r.publish(1)
	r.pass(groupLease - 1)
	other.wantIDs(t, 2)
	r.pass(1)
	other.wantIDs(t, 2, 1)
	r.unlead()
	r.lead()
	r.subscribe(delays, 2, 10).wantIDs(t, 1, 2)
}

func TestGroupLeaseRestartsUnderANewLeader(t *testing.T) {
	r, _ := newDesertedRig(t)
	r.pass(groupLease - 1)
	r.unlead()
	r.lead()
	other := r.subscribe(delays, 2, 10)
	r.pass(groupLease - 1)
	other.wantIDs(t)
	r.pass(1)
	other.wantIDs(t, 1)
}

func TestGroupLeaseStopsWhenAMemberReturns(t *testing.T) {
	r, other := newDesertedRig(t)
	r.pass(groupLease - 1)
	r.subscribeInM1().wantIDs(t, 1)
	r.run(leaveM1(1))
	r.pass(groupLease - 1)
	other.wantIDs(t)
}

func TestGroupLeaseFollowsTheDefinition(t *testing.T) {
	r, other := newDesertedRig(t)
	r.rule(&statepb.Rules{ByGroup: true, GroupLease: 3 * groupLease})
	r.pass(2 * groupLease)
	other.wantIDs(t)
	r.rule(&statepb.Rules{ByGroup: true, GroupLease: groupLease})
	other.wantIDs(t, 1)
}

func TestGroupLeaseStandsDuringASuspension(t *testing.T) {
	r, other := newDesertedRig(t)
	r.pass(groupLease - 1)
	r.run(store.AppendSuspend(nil, 0))
	r.pass(3 * groupLease)
	r.run(store.AppendResume(nil))
	other.wantIDs(t)
	r.pass(1)
	other.wantIDs(t, 1)
}

// The log has a Suspend before the Assign of a delivery. The subscriber gets the messages once, after the
// suspension, and loses no credit.
func TestSuspensionOvertakesADeliveryToAGroup(t *testing.T) {
	for _, brief := range []bool{false, true} {
		r := newRig(t)
		r.rule(&statepb.Rules{ByGroup: true})
		member := r.subscribeInM1() // with credit for 10 messages
		r.publish(1)
		r.seal(publish(9))
		r.seal(store.AppendSuspend(nil, 0))
		if brief {
			r.seal(store.AppendResume(nil))
		}
		for len(r.log) > 0 {
			r.commit()
			r.s.Settled(true, r.now())
			r.seal()
		}
		if r.settle(); !brief {
			member.wantIDs(t, 1)
			if n, _ := r.s.Unacked(delays); n > 1 {
				t.Fatalf("the subscriber holds %d messages, and has got one", n)
			}
			r.run(store.AppendResume(nil))
		}
		r.s.Settle(member.ID, acks(1, 1), r.now())
		r.s.Grant(member.ID, dispatch.Credit{Messages: 1})
		r.settle()
		later := slices.DeleteFunc(member.ids(), func(id message.ID) bool { return id == 1 })
		if want := []message.ID{2, 3, 4, 5, 6, 7, 8, 9, 10}; !slices.Equal(later, want) {
			t.Fatalf("the subscriber has %v after message 1, want %v", later, want)
		}
	}
}

// A member that becomes active during a suspension cannot attach yet. Its subscriber waits.
func TestRegroupingDuringASuspension(t *testing.T) {
	r := newRig(t)
	r.subscribeInM1()
	r.run(joinM1(2, 0))
	next := &candidate{}
	next.Standby = Standby{Subscription: r.make(delays, 2).Subscription, Turn: func() { next.turn = true }}
	next.Group, next.Member = "M1", 2
	if waits, err := r.s.Wait(&next.Standby); !waits || err != nil {
		t.Fatal(waits, err)
	}
	r.run(store.AppendSuspend(nil, 0))
	r.run(leaveM1(1))
	next.wantTurn(t, false)
	r.run(store.AppendResume(nil))
	next.wantTurn(t, true)
}

// A rewind or a load drops the assignments of a release. The caller learns that it must try again.
func TestReleaseOfAGroupIsDropped(t *testing.T) {
	for name, commands := range map[string][][]byte{
		"rewind": {store.AppendRewind(nil, delays, &statepb.Start{Id: 2})},
		"load": {store.AppendSuspend(nil, 0), store.AppendLoadBegin(nil, &statepb.LoadBegin{
			Load: 1, StateHash: strings.Repeat("0", 64), Time: 1, Replace: true, Stores: []*statepb.LoadTarget{{Name: "flights", Store: flights}},
		})},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{
				{Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)}}},
			}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, All: &statepb.Rules{}, Durables: []*statepb.Rules{{Durable: delays, ByGroup: true}}}}}))
			r.subscribeInM1()
			r.publish(1)
			r.run(leaveM1(1))
			var answers []error
			release := func() { r.s.Disown("M1", func(err error) { answers = append(answers, err) }) }
			r.seal(commands...)
			release()
			if results := r.commit(); results[len(results)-1].Code != store.OK {
				t.Fatal(results)
			}
			r.settle()
			release()
			r.settle()
			if len(answers) != 2 || !errors.Is(answers[0], cluster.ErrUnknownOutcome) || answers[1] != nil {
				t.Fatalf("the answers are %v, want an unknown outcome and then success", answers)
			}
			d, _ := r.s.Durable(delays)
			for group := range d.Owners {
				t.Errorf("group %s still has messages", group)
			}
		})
	}
}
