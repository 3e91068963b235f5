package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// switchUnderLoad switches while a command comes every 5 ms. It returns the longest simulated time
// without a confirmation.
func (s *gateNet) switchUnderLoad() (gap time.Duration) {
	s.t.Helper()
	last := s.now.Mono
	var confirmed []string
	s.switchSites()
	load := func() bool {
		l := s.leader()
		if l == nil {
			return false
		}
		command := fmt.Sprint(s.now.Mono)
		l.Propose(cluster.Proposal{Command: []byte(command), Done: cluster.Then(func(_ string, err error) {
			if err == nil {
				gap, last, confirmed = max(gap, time.Duration(s.now.Mono-last)), s.now.Mono, append(confirmed, command)
			}
		})})
		return l.Fits() && last == s.now.Mono
	}
	s.until("the switch", load)
	s.settle()
	if l := s.leader(); !slices.Contains(s.voters, l.seat) {
		s.t.Fatalf("seat %d leads after the switch to %v", l.seat, s.voters)
	}
	for _, p := range s.running() {
		if i := slices.IndexFunc(confirmed, func(c string) bool { return !slices.Contains(p.machine.commands, c) }); i >= 0 {
			s.t.Errorf("seat %d lacks the confirmed command %s", p.seat, confirmed[i])
		}
	}
	return gap
}

// A switch and the way back copy nothing, and wait for no timeout. Replicas keep their ids, also across a restart.
func TestSwitchInPlace(t *testing.T) {
	for _, sync := range []bool{false, true} {
		eachSize(t, func(t *testing.T, n uint64) {
			s := wholeGateNet(t, n, sync)
			snapshots := s.snapshots
			for range 3 {
				if gap := s.switchUnderLoad(); gap > 250*time.Millisecond {
					t.Errorf("sync %v: nothing was confirmed for %v", sync, gap)
				}
				s.pass(2 * time.Second) // for a checkpoint
				s.stop(s.standbys...)
				s.start(s.standbys...)
				if s.pass(200 * time.Millisecond); !s.confirms() || !s.reads(s.standbys[0]) {
					t.Error("a demoted voter does not follow after its restart")
				}
			}
			for _, seat := range s.status().Seats {
				if id := s.at[seat.ID].id; slices.Contains(s.voters, seat.ID) && seat.Replica != id || slices.Contains(s.standbys, seat.ID) && seat.Learner != id {
					t.Errorf("%+v: its replica was %d", seat, id)
				}
			}
			if s.snapshots != snapshots {
				t.Errorf("%d snapshots", s.snapshots-snapshots)
			}
		})
	}
}

// In an idle group, the request to lead overtakes the commit that gives the heir its vote.
func TestSwitchOfAnIdleGroup(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, true)
		s.switchSites()
		s.pass(500 * time.Millisecond) // half an election timeout
		if l := s.leader(); l == nil || !slices.Contains(s.west, l.seat) || !l.Fits() {
			t.Error("the switch waits for a timeout")
		}
	})
}

// A switch needs only a majority of each site. The others return later, or get new replicas.
func TestSwitchWithoutAMinority(t *testing.T) {
	for _, admitted := range []bool{true, false} {
		s := newGateNet(t, 3, true)
		if s.admit(4, 5); admitted {
			s.admit(6)
			s.stop(6)
		}
		s.settle()
		down := s.leader().seat%3 + 1
		s.stop(down)
		s.switchUnderLoad()
		if !admitted {
			s.leader().Readmit(6, func(id uint64, err error) {
				if err != nil {
					t.Fatal(err)
				}
				s.at[6] = s.emptyPost(6, id)
			})
			s.until("a new replica", func() bool { return s.at[6] != nil })
		}
		s.start(down, 6)
		s.pass(2 * time.Second)
		s.stop(s.leader().seat)
		s.until("another leader", func() bool { return s.leader() != nil })
		if !s.confirms() || !s.reads(down) {
			t.Errorf("admitted %v: the replicas that were down do not take part", admitted)
		}
	}
}

// The votes stay while the standbys answer, and lag behind.
func TestSwitchWaitsForTheStandbys(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, false)
		s.loses = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && cluster.AssignedByGroup(m.GetTo()) }
		s.confirms()
		s.pass(time.Second)
		s.switchSites()
		s.pass(3 * time.Second)
		if st := s.status(); st.Joint || !s.confirms() {
			t.Fatalf("the switch has begun: %+v", st)
		}
		s.loses = nil
		s.settle()
	})
}

// Any leader continues a switch, wherever the one before it has stopped.
func TestSwitchSurvivesARestartOfTheLeader(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		for after := time.Duration(0); after < 400*time.Millisecond; after += 25 * time.Millisecond {
			s := wholeGateNet(t, n, true)
			s.switchSites()
			s.pass(after)
			s.until("a leader", func() bool { return s.leader() != nil })
			seat := s.leader().seat
			s.stop(seat)
			s.start(seat)
			if s.settle(); !s.confirms() {
				t.Errorf("restart after %v: nothing is confirmed", after)
			}
		}
	})
}
