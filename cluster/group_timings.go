package cluster

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/perdure/perdure/internal/histogram"
)

// Timings are what a group has measured since it started. Any goroutine may read them. They
// never influence a replica. A replica without a group, as in the simulator, has nil.
type Timings struct {
	// Proposals counts the proposals that the group has accepted.
	Proposals atomic.Uint64
	// Commit is the time from sealing an entry to the turn that applies it, on the leader.
	Commit histogram.Histogram
	// Apply is the time that the machine takes for an entry.
	Apply histogram.Histogram
}

// Timings returns the group's timings.
func (g *Group) Timings() *Timings { return &g.timings }

// processStart lets Timings use time.Since, which reads only the monotonic clock.
var processStart = time.Now()

// begin returns the argument for the first call of applied.
func (t *Timings) begin() time.Duration {
	if t == nil {
		return 0
	}
	return time.Since(processStart)
}

// applied records that an entry was applied, and returns the argument for the next call.
func (t *Timings) applied(began time.Duration) time.Duration {
	if t == nil {
		return 0
	}
	now := time.Since(processStart)
	t.Apply.Record(now - began)
	return now
}

func (t *Timings) committed(nanoseconds int64) {
	if t != nil {
		t.Commit.Record(time.Duration(nanoseconds))
	}
}

// Queued returns the number and the bytes of the proposals that wait for admission or for
// their results.
func (g *Group) Queued() (proposals, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	proposals, bytes = g.mu.count, g.mu.bytes
	for _, w := range g.mu.admission.waiting {
		proposals, bytes = proposals+1, bytes+w.proposal.size()
	}
	return proposals, bytes
}

// Position says how far a replica has come. Unlike a Status, it needs no hash of the state.
type Position struct {
	Commit, Applied uint64
	// Lags has the lag of each seat, if the replica leads.
	Lags map[uint64]Lag
}

// Lag is the committed part of the leader's log that another replica lacks. If the replica has
// not answered this leader yet, it counts only the entries since the election.
type Lag struct {
	Entries uint64
	Bytes   uint64 // an estimate: the leader knows the size of its log only about once in a MiB
}

// Position returns the position of the replica. Call it only in a turn: see Do.
func (g *Group) Position() Position {
	r := g.replica
	p := Position{Commit: r.rn.BasicStatus().HardState.GetCommit(), Applied: r.applied}
	if !r.led {
		return p
	}
	match := map[uint64]uint64{}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
		if match[id] = pr.Match; pr.Match == 0 && pr.State == tracker.StateProbe {
			match[id] = pr.Next - 1 // the replica has not answered this leader; do not count the whole log
		}
	})
	p.Lags = map[uint64]Lag{}
	for _, seat := range r.Seats() {
		has := min(match[cmp.Or(seat.Learner, seat.Replica)], r.applied)
		p.Lags[seat.ID] = Lag{Entries: r.applied - has, Bytes: r.edges.bytesAfter(has, r.applied)}
	}
	return p
}

// bytesAfter estimates the size of the entries above index, up to the applied one. It takes
// the entries between two marks to be of equal size, and those before the first mark to be
// of average size.
func (e *edges) bytesAfter(index, applied uint64) uint64 {
	if index >= applied || len(e.marks) == 0 {
		return 0
	}
	i, _ := slices.BinarySearchFunc(e.marks, index+1, func(m mark, index uint64) int { return cmp.Compare(m.index, index) })
	from, to := e.marks[max(i-1, 0)], mark{applied, e.total}
	if i > 0 && i < len(e.marks) {
		to = e.marks[i]
	}
	if to.index <= from.index {
		return 0
	}
	each := float64(to.total-from.total) / float64(to.index-from.index)
	return e.total - to.total + uint64(each*float64(to.index-index))
}
