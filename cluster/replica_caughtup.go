package cluster

import pb "go.etcd.io/raft/v3/raftpb"

// A replica that returns has a leader and a vote at once. But it helps no commit until it has the log. If an
// operator stopped the next server then, the group would wait for that copy.
//
// Invariant: a replica has caught up once it has received all that its leader had committed at some moment, or has
// led. Later lag does not count. Appends name the leader's commit index. Raft cuts the one in a heartbeat to what the
// follower has, so the leader adds its applied index in the field Vote.
//
// Example: a follower with 100 entries returns to a leader with 3,000. It has caught up when an append brings the
// entry that the same append names as committed.

// addApplied tells a follower in a heartbeat how far the leader is ahead.
func (r *Replica) addApplied(m *pb.Message) {
	if m.GetType() == pb.MsgHeartbeat && m.GetCommit() < r.applied {
		m.Vote = new(r.applied)
	}
}

// noteCaughtUp follows a message that Raft has taken.
func (r *Replica) noteCaughtUp(m *pb.Message) {
	if r.current || r.installs || m.GetType() != pb.MsgApp && m.GetType() != pb.MsgHeartbeat {
		return
	}
	own := r.rn.BasicStatus()
	r.current = own.Lead == m.GetFrom() && own.GetCommit() >= max(m.GetCommit(), m.GetVote())
}

// CaughtUp reports whether the replica has once had all that its group had committed, since it started.
func (g *Group) CaughtUp() bool { return g.caughtUp.Load() }
