package cluster

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Space says how much room the disk of a replica has for new data. It concerns this
// replica alone: it never changes what the replica applies.
type Space uint32

const (
	// SpaceEnough also applies to a replica whose log reports no space.
	SpaceEnough Space = iota
	// SpaceShort leaves room for acknowledgements and checkpoints, which free space,
	// but not for new messages. The log keeps little for replicas that are behind:
	// they get a snapshot.
	SpaceShort
	// SpaceNone leaves only the room that a replica needs itself, to vote and to
	// install a small snapshot. The replica drops entries from others, as if they
	// were lost on the way.
	SpaceNone
)

// retainShort is how much log a replica keeps for others while it is short of space:
// twice as much as may be in flight to one of them.
const retainShort = 2 * maxInflight

// refusePause is how long a replica without room delays its refusal of a snapshot.
// The leader sends the next one as soon as it is refused.
const refusePause = 2 * time.Second

// space returns what Options.Space reports, or SpaceEnough without it.
func (o *Options) space() Space {
	if o.Space == nil {
		return SpaceEnough
	}
	return o.Space()
}

// takes reports whether this replica has room for the entries of a message.
func (o *Options) takes(m *pb.Message) bool {
	return len(m.GetEntries()) == 0 || o.space() != SpaceNone
}

// retention is how much log this replica keeps now for others.
func (r *Replica) retention() Retention {
	keep := r.edges.keep
	d := uint64(max(1, r.opts.LogDivisor))
	keep.Leader, keep.Follower = keep.Leader/d, keep.Follower/d
	if r.opts.space() != SpaceEnough {
		keep.Leader, keep.Follower = min(keep.Leader, retainShort), min(keep.Follower, retainShort/d)
	}
	return keep
}

func (r *Replica) shortOfMemory() bool { return r.opts.LogDivisor > 0 && r.opts.space() != SpaceEnough }

// shedsLog reports whether an idle replica needs one checkpoint, which frees the log that it kept while memory was enough.
func (r *Replica) shedsLog() bool {
	return !r.edges.short && r.edges.first <= r.applied && r.shortOfMemory()
}

// standstill is the position of a voter that is behind, and since when it has been
// there.
type standstill struct {
	match uint64
	since int64
}

// stranded reports whether the disk of a voter is probably full: the leader hears the
// voter, but the voter has accepted no entry for as long as the log is kept for a
// silent one. The leader then stops keeping the log for it, and sends it a snapshot,
// which may be much smaller than the log.
func (r *Replica) stranded(id uint64, pr trackerProgress, now Now) bool {
	if id == r.opts.ID || pr.Match >= r.applied || pr.State == tracker.StateSnapshot {
		delete(r.still, id)
		return false
	}
	s, ok := r.still[id]
	if !ok || s.match != pr.Match {
		r.still[id] = standstill{pr.Match, now.Mono}
		return false
	}
	return now.Mono-s.since > int64(r.edges.keep.Unheard)
}

// strands reports whether a checkpoint is due although nothing was applied. Only a
// checkpoint can free the log that was kept for a stranded voter. The voters are
// examined at most once in checkpointEvery.
func (r *Replica) strands(now Now) (any bool) {
	if r.role != raft.StateLeader || now.Mono-r.looked < int64(checkpointEvery) {
		return false
	}
	r.looked = now.Mono
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
		any = any || r.stranded(id, pr, now) && r.hears(id, now) && pr.Match+1 >= r.edges.first
	})
	return any
}
