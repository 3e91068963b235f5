package service

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

func joinM1(member uint64, weight uint32) []byte {
	return store.AppendJoin(nil, &statepb.Join{Name: "M1", Member: member, Weight: weight, Lease: 3600e9})
}

func leaveM1(member uint64) []byte {
	return store.AppendLeave(nil, &statepb.Leave{Name: "M1", Member: member})
}

// subscribeInM1 attaches a subscriber of member 1 to the shared durable.
func (r *rig) subscribeInM1() *subscriber {
	r.t.Helper()
	r.run(joinM1(1, 0))
	s := r.make(delays, 1)
	s.Group, s.Member = "M1", 1
	if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 10, Bytes: 1 << 20}); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
	return s
}

// One entry can depose a member and make it active again. Its subscriber must get the new token.
func TestGroupSubscriberEndsWithItsToken(t *testing.T) {
	for _, entry := range [][][]byte{{leaveM1(1), joinM1(1, 0)}, {joinM1(2, 9), leaveM1(2)}} {
		r := newRig(t)
		s := r.subscribeInM1()
		r.run(joinM1(3, 0))
		r.run(leaveM1(3))
		s.wantEnded(t)
		r.seal(entry...)
		r.commit()
		s.wantEnded(t, perdurepb.Reason_REASON_FENCED)
	}
}

func TestOnlyTheNextHolderHearsOfALock(t *testing.T) {
	r := newRig(t)
	streams, told := make([]*RosterStream, 50), 0
	holder := uint64(0)
	for i := range streams {
		member := uint64(i + 1)
		streams[i] = &RosterStream{Join: &statepb.Join{Lock: true, Name: "one", Member: member, Lease: 3600e9}, Changed: func(roster *store.Roster) {
			if told++; roster.Ordinal(member) == 1 {
				holder = member
			}
		}}
		if err := r.s.JoinRoster(streams[i]); err != nil {
			t.Fatal(err)
		}
		r.settle()
	}
	for i, x := range streams {
		if holder != x.Join.Member || told != len(streams)+i {
			t.Fatalf("after %d returns, member %d holds the lock, and clients were told %d times", i, holder, told)
		}
		r.s.LeaveRoster(x, func() {})
		r.settle()
	}
}
