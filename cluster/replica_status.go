package cluster

import (
	"context"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Status describes a replica at one moment.
type Status struct {
	Replica uint64
	Leader  uint64 // replica id
	Role    string
	Term    uint64
	Commit  uint64
	Applied uint64
	First   uint64
	Last    uint64
	Hash    uint64 // of the state at Applied
	Quorum  bool
	Seats   []Seat            // of the configuration that the replica has applied
	Joint   bool              // that configuration is joint
	Halves  [][]uint64        // of a joint one: the incoming voters, and the outgoing ones
	Match   map[uint64]uint64 // on the leader: replica id -> last index known to be there
	Heard   map[uint64]bool   // on the leader: replica id -> it was heard within the election timeout
	// AppliedBytes is the size of the entries that the replica has applied since it started.
	AppliedBytes uint64
	// Snapshot says on the leader to which replicas a snapshot is on its way.
	Snapshot map[uint64]bool
	// Revision is the newest one of the definition that a leader knew when it changed the members.
	Revision uint64
	// Gate is the applied one. Protected says that it has exactly the standby site, and that no
	// release or change is under way, as far as this replica knows.
	Gate      Gate
	Protected bool
	// Held says that this replica was elected, and that the gate holds everything back: a majority of
	// the standbys is silent, or has stored nothing for an election timeout.
	Held bool
	// Ahead is how far the stamp of a leader's next entry is ahead of the wall clocks. It is negative if the stamp is behind.
	Ahead time.Duration
	// Rank and ElectionTimeout decide when the replica campaigns.
	Rank            int
	ElectionTimeout time.Duration
}

// Status describes the group's replica. It waits for a turn of the group.
func (g *Group) Status(ctx context.Context) (s Status, err error) {
	err = g.Do(ctx, func(now Now) { s = g.replica.Status(now) })
	return s, err
}

// Status describes the replica.
func (r *Replica) Status(now Now) Status {
	b := r.rn.BasicStatus()
	s := Status{
		Replica: r.opts.ID, Leader: r.leader, Role: roleName(r.role), Term: r.term, Commit: b.HardState.GetCommit(),
		Applied: r.applied, First: r.edges.first, Hash: r.machine.Hash(), Quorum: r.Quorum(now), Seats: r.Seats(), Joint: len(r.confState.GetVotersOutgoing()) > 0,
		Revision: r.members.revision, Gate: r.members.gate, Protected: r.protected(), Held: r.reportsHeld(),
		AppliedBytes: r.edges.total, Rank: r.opts.Rank, ElectionTimeout: time.Duration(r.opts.electionTimeout()),
	}
	if r.led {
		s.Ahead = time.Duration(r.comingStamp(now) - now.Wall)
	}
	if s.Joint {
		s.Halves = [][]uint64{slices.Clone(r.confState.GetVoters()), slices.Clone(r.confState.GetVotersOutgoing())}
	}
	s.Last, _ = r.log.LastIndex() // MemLog and raftlog answer from memory
	if r.role == raft.StateLeader {
		if !r.led {
			// It won the election, but may not have applied yet what earlier leaders
			// confirmed. Readers of the leader's state must not see less than that.
			s.Role = roleName(raft.StateCandidate)
		}
		s.Match, s.Heard, s.Snapshot = map[uint64]uint64{}, map[uint64]bool{}, map[uint64]bool{}
		r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
			s.Match[id], s.Heard[id] = pr.Match, id == r.opts.ID || r.hears(id, now)
			s.Snapshot[id] = pr.State == tracker.StateSnapshot
		})
	}
	return s
}

func roleName(s raft.StateType) string {
	switch s {
	case raft.StateLeader:
		return "leader"
	case raft.StateFollower:
		return "follower"
	case raft.StateCandidate, raft.StatePreCandidate:
		return "candidate"
	}
	return "state " + strconv.Itoa(int(s))
}

// Arrived returns how many bytes of a snapshot have arrived that the replica is taking
// over. It returns 0 if there is none.
func (g *Group) Arrived() uint64 {
	if !g.receiving.Load() {
		return 0
	}
	return g.arrived.Load()
}

// counted counts what is read.
type counted struct {
	io.Reader
	n *atomic.Uint64
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(uint64(n))
	return n, err
}
