package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// heartbeatAnswer lets the leader send a heartbeat to the follower, and returns the answer.
func heartbeatAnswer(leader, follower *puppet) *pb.Message {
	leader.out, follower.out = nil, nil
	for range leader.opts.HeartbeatTicks {
		leader.Tick(leader.now)
	}
	leader.advance(0)
	for _, m := range leader.out {
		if m.GetType() == pb.MsgHeartbeat && m.GetTo() == 2 {
			// Every puppet is replica 1, and this follower has no entries.
			m.From, m.To, m.Commit = m.To, m.From, nil
			follower.Step(follower.now, m)
			follower.advance(0)
			follower.store()
		}
	}
	for _, m := range follower.out {
		if m.GetType() == pb.MsgHeartbeatResp {
			m.From, m.To = m.To, m.From
			return m
		}
	}
	leader.t.Fatalf("no answer to a heartbeat among %v", follower.out)
	return nil
}

// An answer that was on its way for an election timeout proves nothing: the follower may have
// elected another leader meanwhile.
func TestLateAnswersMakeNoQuorum(t *testing.T) {
	leader, follower := newPuppet(t, 1, 2, 3), newPuppet(t, 1, 2, 3)
	leader.lead()
	timeout := time.Duration(leader.opts.electionTimeout())

	late := heartbeatAnswer(leader, follower)
	leader.advance(timeout)
	leader.Step(leader.now, late)
	leader.hears(pb.MsgAppResp, 2, leader.term)
	if leader.Quorum(leader.now) {
		t.Error("late answers make a quorum")
	}

	slow := heartbeatAnswer(leader, follower)
	leader.advance(timeout / 2)
	leader.Step(leader.now, slow)
	if !leader.Quorum(leader.now) {
		t.Error("an answer in time makes no quorum")
	}
	if leader.advance(timeout / 2); leader.Quorum(leader.now) {
		t.Error("the quorum lasts longer than an election timeout after the heartbeat")
	}

	leader.hears(pb.MsgHeartbeatResp, 2, leader.term)
	if !leader.Quorum(leader.now) {
		t.Error("the answer of an earlier version, which returns no clock, makes no quorum")
	}
}
