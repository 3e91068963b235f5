package cluster

import "time"

// Retention is how much of the log a replica keeps for others. It is a type of its
// own so that simulations reach snapshots without gigabytes of log.
type Retention struct {
	Leader   uint64        // bytes that a leader keeps for a voter that is behind
	Follower uint64        // bytes that a follower keeps behind what it applied
	Standby  uint64        // bytes that a replica keeps for standbys; SetSite sets it
	Grain    uint64        // distance in bytes of the marks that tell how much lies behind
	Unheard  time.Duration // how long a silent voter's place is kept
}

func defaultRetention() Retention {
	return Retention{Leader: retainLeader, Follower: retainFollower, Grain: markEvery, Unheard: unheard}
}

// Haste has shortcuts of a leader. They lose messages. A simulation takes them
// to show that it would notice.
type Haste struct {
	VoteAtOnce     bool // the new replica begins with a vote
	SkipCatchingUp bool // it gets its vote before it has caught up
	NoGate         bool // the leader logs gates, and obeys none
}

// SetHaste sets the shortcuts of this replica as a leader.
func (r *Replica) SetHaste(h Haste) { r.haste = h }

// SetRetention replaces the default retention. It is called once, before the
// replica takes any input.
func (r *Replica) SetRetention(k Retention) { r.edges.keep = k }
