package cluster

import "go.etcd.io/raft/v3"

// A leader needs its own disk to answer proposers: it applies no entry before the entry
// is stored here. If that disk stalls, heartbeats continue, and the followers notice
// nothing. So the leader itself hands over.

// stall counts for how long the log has completed no write.
type stall struct {
	writes int // that are not stored
	ticks  int // since the oldest of them is the oldest
}

func (s *stall) stored() { s.writes, s.ticks = s.writes-1, 0 }

// tick counts ticks and not time. A process that was suspended must not mistake the pause
// for a slow disk.
func (s *stall) tick() {
	if s.writes > 0 {
		s.ticks++
	}
}

// yield hands leadership over if the oldest write has waited for longer than an election
// timeout. If the transfer fails, yield tries again after another timeout.
func (r *Replica) yield(now Now, eff *Effects) {
	if r.role != raft.StateLeader || r.stall.ticks <= r.opts.ElectionTicks {
		return
	}
	r.stall.ticks = 0
	if to := r.ahead(now); to != 0 {
		eff.YieldsTo = to
		r.rn.TransferLeader(to)
	}
}

// ahead returns the voter that has stored most of the log. It returns 0 unless a majority
// of the voters are heard and have stored entries that this leader has not: the others
// must be able to elect and to commit without this disk, and their disks must not be
// stalled, too.
func (r *Replica) ahead(now Now) (best uint64) {
	if len(r.confState.GetVotersOutgoing()) > 0 {
		return 0
	}
	match := map[uint64]uint64{}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) { match[id] = pr.Match })
	voters, able := r.confState.GetVoters(), 0
	for _, id := range voters {
		if id == r.opts.ID || match[id] <= match[r.opts.ID] || !r.hears(id, now) {
			continue
		}
		able++
		if best == 0 || match[id] > match[best] {
			best = id
		}
	}
	if able <= len(voters)/2 {
		return 0
	}
	return best
}
