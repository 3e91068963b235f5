package cluster_test

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// waryNet is wholeGateNet with replicas that exchange testimonies.
func waryNet(t *testing.T, n uint64, sync bool) *gateNet {
	s := wholeGateNet(t, n, sync)
	s.wary = cluster.Wary
	s.restart(slices.Concat(s.east, s.west)...)
	s.until("a leader", func() bool { return s.leader() != nil })
	s.pass(time.Second)
	return s
}

func (s *gateNet) restart(seats ...uint64) {
	s.stop(seats...)
	s.flying = nil
	s.start(seats...)
}

// copyDisk copies the log of a seat. restore starts its replica on that copy.
func (s *gateNet) copyDisk(seat uint64) (restore func()) {
	p := s.at[seat]
	older := s.emptyPost(seat, p.id).log
	for _, w := range p.written {
		older.Append(w, func(bool) {})
	}
	return func() {
		p.log, p.restored = older, true
		s.restart(seat)
	}
}

func (s *gateNet) wantProof(seat uint64, astray bool) {
	s.t.Helper()
	s.until("a proof", func() bool { return s.at[seat].proof != nil })
	if proof := s.at[seat].proof; proof.Astray != astray {
		s.t.Errorf("%v; astray is %v", proof, proof.Astray)
	}
}

// Without testimonies, as beside an earlier version, Raft's own messages are the proofs.
func TestRaftMessagesProveThePast(t *testing.T) {
	for _, tc := range []struct {
		seat   uint64
		astray bool
	}{{1, true}, {2, false}} {
		s := wholeGateNet(t, 1, false)
		restore := s.copyDisk(tc.seat)
		s.restart(1) // the voter forgets this term, and has it again
		for range 5 {
			s.until("a confirmation", s.confirms)
		}
		s.pass(time.Second)
		restore()
		s.wantProof(tc.seat, tc.astray)
	}
}

// The follower has an entry at the heartbeat's commit index, but not the leader's.
func TestHeartbeatCommitsNoOtherEntry(t *testing.T) {
	s := wholeGateNet(t, 1, false)
	p, d := s.at[2], s.describe(2)
	p.restored = true
	p.Step(s.now, &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: &p.id, Term: &d.LastTerm, Commit: &d.Last, RejectHint: new(d.LastTerm + 1)})
	s.wantProof(2, false)
}

// The voter dies before the standby hears that a confirmed entry is committed. The standby keeps it, also if the
// voter returns while the standby is away.
func TestStandbyKeepsItsLastEntry(t *testing.T) {
	for _, away := range []time.Duration{0, 2 * cluster.Wary} {
		s := waryNet(t, 1, true)
		restore := s.copyDisk(1)
		if !s.confirms() {
			t.Fatal("nothing is confirmed")
		}
		before := s.describe(2)
		if before.Commit == before.Last {
			t.Fatal("the standby knows of the commit")
		}
		s.stop(2)
		restore()
		s.pass(away)
		s.start(2)
		s.wantProof(1, true)
		if after := s.describe(2); after.Compare(before) != 0 {
			t.Errorf("the standby had %+v, and has %+v", before, after)
		}
	}
}

// A voter that crashes may have sent entries that it has not stored. That is no proof.
func TestUnstoredEntriesProveNothing(t *testing.T) {
	for _, sync := range []bool{false, true} {
		s := waryNet(t, 1, sync)
		s.at[1].stalls = true
		s.propose("only sent")
		s.pass(200 * time.Millisecond)
		s.at[1].stalls = false
		s.restart(1)
		s.until("a confirmation", s.confirms)
	}
}

// The majority needs a replica that has just started, and a member stays away.
func TestWaryReplicaWaitsOnlyForAWhile(t *testing.T) {
	s := waryNet(t, 3, false)
	s.stop(1)
	s.restart(2, 3)
	if s.pass(cluster.Wary - siteTick); s.leader() != nil {
		t.Error("a leader was elected before the silent member could testify")
	}
	if s.pass(time.Second); s.leader() == nil {
		t.Error("no leader after the wait")
	}
}
