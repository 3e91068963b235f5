package cluster

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// loan is the memory of a received message. The data of this follower's entries lies
// in it.
type loan struct {
	term    uint64 // of the message
	last    uint64 // index of its last entry
	release func()
}

// loans returns a follower's receive buffers when nothing reads them any more. The
// next messages then arrive in memory that the process has touched before. Some machines
// charge much for the first touch of a page.
//
// An applied entry is written, and Raft reads it from the log only. The log drops it
// in Log.Trim. But a leader also hands entries to send queues, and this code cannot
// see when those are done. So a buffer is returned only if the replica has been a
// follower in the same term ever since the message came. The garbage collector frees
// all others.
type loans struct{ open []loan }

// StepLent is Step for a message whose entries lie in memory that can be reused;
// release returns that memory (see [Arrival]). A nil release is allowed. If the log
// keeps the entries, release is never called.
func (r *Replica) StepLent(now Now, m *pb.Message, release func()) {
	if n := len(m.GetEntries()); release != nil && n > 0 && r.borrows && m.GetType() == pb.MsgApp {
		r.loans.open = append(r.loans.open, loan{term: m.GetTerm(), last: m.GetEntries()[n-1].GetIndex(), release: release})
	}
	r.Step(now, m)
}

// review forgets the loans of other terms, and all of them in a leader.
func (l *loans) review(role raft.StateType, term uint64) {
	l.open = slices.DeleteFunc(l.open, func(o loan) bool { return role == raft.StateLeader || o.term != term })
}

// giveBack ends the loans whose entries are applied. They need not be the oldest: a
// message that Raft refused may name entries that come much later.
func (l *loans) giveBack(applied uint64) {
	kept := l.open[:0]
	for _, o := range l.open {
		if o.last <= applied {
			o.release()
		} else {
			kept = append(kept, o)
		}
	}
	clear(l.open[len(kept):])
	l.open = kept
}

// trim tells the log which entries need not stay in memory, and returns buffers.
func (r *Replica) trim(now Now) {
	r.borrows = r.log.Trim(r.neededFrom(now))
	r.loans.giveBack(r.applied)
	r.trimmed = r.edges.total
}

// trimEvery is how many bytes a replica applies before it calls Log.Trim again.
const trimEvery = 256 << 10

// maybeTrim trims when enough was applied.
func (r *Replica) maybeTrim(now Now) {
	if r.edges.total-r.trimmed >= trimEvery {
		r.trim(now)
	}
}

// neededFrom returns the lowest index of an entry that is to be applied here, or sent
// to a replica that this leader hears.
func (r *Replica) neededFrom(now Now) uint64 {
	from := r.applied
	if r.role == raft.StateLeader {
		r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
			if id != r.opts.ID && pr.State != tracker.StateSnapshot && r.hears(id, now) {
				from = min(from, pr.Match)
			}
		})
	}
	return from + 1
}
