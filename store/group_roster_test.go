package store

import (
	"fmt"
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func joining(member, stream uint64, weight uint32, sticky bool) []byte {
	return AppendJoin(nil, &statepb.Join{Name: "M1", Member: member, Stream: stream, Weight: weight, Sticky: sticky, Lease: 5e9})
}

func leaving(member, stream uint64) []byte {
	return AppendLeave(nil, &statepb.Leave{Name: "M1", Member: member, Stream: stream})
}

// wantMembers checks the ids of the members of group M1, and returns its token.
func (r *rig) wantMembers(want string) (token uint64) {
	r.t.Helper()
	var got strings.Builder
	if g := r.m.Roster(RosterName{Name: "M1"}); g != nil {
		token = g.Token
		for _, m := range g.Members {
			fmt.Fprint(&got, m.ID)
		}
	}
	if got.String() != want {
		r.t.Fatalf("the members are %q, want %q", &got, want)
	}
	return token
}

func TestOrdinals(t *testing.T) {
	for sticky, want := range map[bool][]string{false: {"31245", "3245", "245"}, true: {"12345", "3254", "425"}} {
		r := newRig(t)
		for i, weight := range []uint32{0, 0, 7, 0, 0} {
			r.want(OK, joining(uint64(i+1), 1, weight, sticky))
		}
		r.want(Conflict, joining(6, 1, 0, !sticky))
		token := r.wantMembers(want[0])
		for i, member := range []uint64{1, 3} {
			r.want(OK, leaving(member, 1))
			next := r.wantMembers(want[i+1])
			if another := want[i][0] != want[i+1][0]; next < token || another != (next > token) {
				t.Errorf("token %d of %s follows %d of %s", next, want[i+1], token, want[i])
			}
			token = next
		}
	}
}

// Commands of a member's earlier stream have no effect.
func TestEarlierStream(t *testing.T) {
	r := newRig(t)
	r.want(OK, joining(1, 2, 0, false))
	r.want(Detached, joining(1, 1, 0, false))
	r.want(OK, leaving(1, 1))
	token := r.wantMembers("1")
	r.entry(leaving(1, 2), joining(1, 3, 0, false))
	if next := r.wantMembers("1"); next <= token {
		t.Errorf("the new group has token %d after %d", next, token)
	}
}

// A new leader waits one lease for each member. Time without a leader does not count, and neither does a
// suspension.
func TestLeases(t *testing.T) {
	r := newRig(t)
	r.entry(joining(1, 1, 0, false), joining(2, 1, 0, false))
	r.pass(time.Hour)
	r.term++
	r.entry()
	r.now += int64(time.Hour)
	r.pass(4 * time.Second)
	r.entry(joining(2, 2, 0, false), AppendSuspend(nil, 0))
	r.pass(time.Hour)
	r.want(OK, AppendResume(nil))
	r.pass(time.Second / 2)
	token := r.wantMembers("12")
	r.pass(time.Second)
	r.wantMembers("2")
	r.want(Fenced, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Fences: []*statepb.Fence{{Name: "M1", Token: token}}}))
	r.want(Fenced, AppendJoin(nil, &statepb.Join{Name: "M1", Member: 1, Stream: 2, Lease: 1, Resume: true}))
	if _, due := r.m.Due(); due {
		t.Error("something is due, although no member is absent")
	}
}

func TestRosterIsBounded(t *testing.T) {
	r := newRig(t)
	var all [][]byte
	for id := range uint64(MaxMembers) {
		all = append(all, joining(id+1, 1, 0, false))
	}
	r.entry(all...)
	r.want(Conflict, joining(MaxMembers+1, 1, 0, false))
}
