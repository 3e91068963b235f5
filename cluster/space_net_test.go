package cluster_test

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A voter with a full disk answers, and takes no entries. It gets a snapshot, also if the leader applies nothing more.
func TestIdleLeaderGivesUpTheLogOfAStrandedVoter(t *testing.T) {
	s := newGateNet(t, 3, false)
	s.pass(time.Second)
	full := s.leader().seat%3 + 1
	s.loses = func(m *pb.Message) bool { return m.GetTo() == full && len(m.GetEntries()) > 0 }
	if !s.confirms() {
		t.Fatal("two voters confirm nothing")
	}
	if s.pass(3 * time.Second); s.snapshots > 0 { // this network keeps the log for 5 s
		t.Fatal("the leader has given up the log early")
	}
	if s.pass(10 * time.Second); s.at[full].Status(s.now).Applied != s.status().Applied {
		t.Errorf("the voter is still behind, after %d snapshots", s.snapshots)
	}
}
