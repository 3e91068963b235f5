package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestAFollowerCatchesUpOnce(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	one := new(uint64(1))
	hear := func(what string, m *pb.Message, want bool) {
		t.Helper()
		m.From, m.To, m.Term = new(uint64(2)), one, one
		p.Step(p.now, m)
		p.advance(0)
		p.store()
		if p.current != want {
			t.Fatalf("after %s, caught up is %v", what, p.current)
		}
	}
	entry := func(index, commit uint64) *pb.Message {
		return &pb.Message{
			Type: pb.MsgApp.Enum(), Index: new(index - 1), LogTerm: new(min(index-1, 1)), Commit: &commit, Entries: []*pb.Entry{{Term: one, Index: &index}},
		}
	}
	hear("a heartbeat of a leader that is ahead", &pb.Message{Type: pb.MsgHeartbeat.Enum(), Vote: new(uint64(2))}, false)
	hear("a part of the log", entry(1, 2), false)
	hear("the committed entry", entry(2, 2), true)
	hear("later lag", entry(3, 100), true)
}

// A follower that has missed nothing may get no append.
func TestHeartbeatsSayWhetherTheLeaderIsAhead(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	p.lead()
	p.store()
	p.Propose(Proposal{Command: []byte("x")})
	p.advance(time.Millisecond)
	p.store()
	p.Step(p.now, &pb.Message{Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(p.term), Index: new(p.applied + 1)})
	p.advance(0)
	for range p.opts.HeartbeatTicks {
		p.Tick(p.now)
	}
	p.advance(0)
	ahead := map[uint64]uint64{}
	for _, m := range p.out {
		if m.GetType() == pb.MsgHeartbeat {
			ahead[m.GetTo()] = m.GetVote()
		}
	}
	if !p.current || len(ahead) != 2 || ahead[2] != 0 || ahead[3] != p.applied {
		t.Errorf("the heartbeats name %v, and the leader has applied %d", ahead, p.applied)
	}
}
