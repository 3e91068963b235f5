package cluster

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A follower refuses other candidates for an election timeout after it has heard its leader. Its
// answer may arrive much later: a network holds it, or the leader's process was paused. So the
// leader counts that time from its own heartbeat, and not from the answer.
//
// A heartbeat carries the leader's clock in its field Index, which Raft does not use there. The
// follower returns the newest such clock in its answers.
// For them, and until the first heartbeat of a term is answered, the arrival of an answer counts.

// echo is the clock in the newest heartbeat that a follower has got.
type echo struct{ term, clock uint64 }

// addClock puts the leader's clock into a heartbeat, or into its answer.
func (r *Replica) addClock(now Now, m *pb.Message) {
	switch t := m.GetType(); {
	case t == pb.MsgHeartbeat:
		m.Index = new(uint64(now.Mono))
	case t == pb.MsgHeartbeatResp && m.GetTerm() == r.echo.term:
		m.Index = new(r.echo.clock)
	}
}

// takeClock notes the leader's clock in a heartbeat, or in its answer.
func (r *Replica) takeClock(m *pb.Message) {
	switch t := m.GetType(); {
	case t == pb.MsgHeartbeat && m.GetTerm() >= r.echo.term:
		r.echo = echo{m.GetTerm(), m.GetIndex()}
	case t != pb.MsgHeartbeatResp || m.GetTerm() != r.term:
	case m.GetIndex() == 0:
		delete(r.echoed, m.GetFrom())
	default:
		r.echoed[m.GetFrom()] = max(r.echoed[m.GetFrom()], int64(m.GetIndex()))
	}
}

// Quorum reports whether this replica leads, and a majority of the voters followed it
// within the election timeout. A closed gate needs that of its standbys, too.
func (r *Replica) Quorum(now Now) bool {
	if r.role != raft.StateLeader || r.gate.active && !r.hearsGate(now) {
		return false
	}
	return r.majority(r.confState.GetVoters(), now) &&
		(len(r.confState.GetVotersOutgoing()) == 0 || r.majority(r.confState.GetVotersOutgoing(), now))
}

func (r *Replica) majority(voters []uint64, now Now) bool {
	n := 0
	for _, id := range voters {
		if id == r.opts.ID || r.hears(id, now) && !r.answersLate(id, now) {
			n++
		}
	}
	return n > len(voters)/2
}

// hears reports whether this leader heard a replica within the election timeout, and
// that replica's process has not ended since.
func (r *Replica) hears(id uint64, now Now) bool {
	return !r.gone[id] && r.heard[id] != 0 && now.Mono-r.heard[id] < r.opts.electionTimeout()
}

// answersLate reports whether the newest heartbeat that a replica has answered is older than the
// election timeout.
func (r *Replica) answersLate(id uint64, now Now) bool {
	sent, known := r.echoed[id]
	return known && now.Mono-sent >= r.opts.electionTimeout()
}
