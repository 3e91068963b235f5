package service

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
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
