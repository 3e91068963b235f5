package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
)

// maybeCheckpoint writes the state when enough has changed.
func (r *Replica) maybeCheckpoint(now Now) error {
	if r.releasesStandbyLog(now) {
		return r.Checkpoint(now)
	}
	if r.installs || r.applied == r.edges.checkpoint {
		r.edges.checkpointMono = now.Mono
		if !r.installs && (r.strands(now) || r.shedsLog()) {
			return r.Checkpoint(now)
		}
		return nil
	}
	if m, ok := r.machine.(Hurried); ok && m.WantsCheckpoint() {
		return r.Checkpoint(now)
	}
	if !r.edges.due(now.Mono, max(1, r.opts.LogDivisor)) {
		return nil
	}
	return r.Checkpoint(now)
}

// Checkpoint writes the changed pages, moves the first index and frees dead entries,
// in one atomic write.
func (r *Replica) Checkpoint(now Now) error {
	c := Checkpoint{Applied: r.applied, ConfState: r.confState, First: r.keepForStandbys(now, r.firstIndex(now)), Pages: []Page{r.corePage()}}
	if len(r.members.seats) > 0 {
		c.Pages = append(c.Pages, Page{Key: memberPage, Value: r.members.encode()})
	}
	c.Pages = appendChanged(c.Pages, r.machine)
	if m, ok := r.machine.(Extended); ok {
		c.Later, c.Level = m.Extended(), m.StateLevel()
	}
	if r.gate.logged {
		c.Pages = append(c.Pages, Page{Key: gatePage, Value: r.members.gate.encode()})
	}
	if r.gate.logged || slices.ContainsFunc(r.members.seats, Seat.demoted) {
		c.Later, c.Level = true, max(c.Level, gateLevel)
	}
	c.Dead = r.edges.dead(c.First, r.machine.Dead, r.machine.Live)
	if err := r.log.Checkpoint(c); err != nil {
		return fmt.Errorf("cluster: group %d: checkpoint at %d: %w", r.opts.Group, r.applied, err)
	}
	r.edges.written(c, now.Mono)
	r.edges.short = r.shortOfMemory()
	return nil
}

// appendChanged appends the pages of m that have changed since the last checkpoint.
func appendChanged(pages []Page, m interface{ Changed(func(key, value []byte)) }) []Page {
	yield := func(key, value []byte) { pages = append(pages, Page{Key: bytes.Clone(key), Value: value}) }
	if lazy, ok := m.(Lazy); ok {
		lazy.ChangedLazily(yield, func(key []byte, value LazyValue) { pages = append(pages, Page{Key: bytes.Clone(key), Lazy: value}) })
	} else {
		m.Changed(yield)
	}
	return pages
}

// CheckpointNow makes the applied state the log's last checkpoint. It returns
// [ErrInstalling] while a snapshot is being installed. The next Advance returns any
// other error too.
func (r *Replica) CheckpointNow(now Now) error {
	switch {
	case r.installs:
		return ErrInstalling
	case r.applied == r.edges.checkpoint:
		return nil
	}
	r.failed = r.Checkpoint(now)
	return r.failed
}

// firstIndex returns how far the first index may rise. A voter should not need a
// snapshot if it is heard and not hopelessly behind.
func (r *Replica) firstIndex(now Now) uint64 {
	limit, keep := r.applied, r.retention()
	if r.role == raft.StateLeader {
		floor := r.edges.behind(keep.Leader)
		r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
			silent := id != r.opts.ID && now.Mono-max(r.heard[id], r.since) > int64(r.edges.keep.Unheard) || r.stranded(id, pr, now)
			at := pr.Match
			if at == 0 {
				at = floor // its position is not known yet
			}
			if !silent && at >= floor {
				limit = min(limit, at)
			}
		})
	} else {
		limit = min(limit, r.edges.behind(keep.Follower))
	}
	return max(r.edges.first, limit+1)
}

// corePage is the key of the page with the replica's own part of the applied state. A
// machine's keys must not begin with this byte.
var corePage = []byte{0}

// CorePage reports whether a page of a log is the replica's own, and not the
// machine's.
func CorePage(key []byte) bool { return len(key) > 0 && key[0] == corePage[0] }

func (r *Replica) corePage() Page {
	v := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), r.appliedT)
	return Page{Key: corePage, Value: binary.LittleEndian.AppendUint64(v, uint64(r.edges.stamp))}
}

func (r *Replica) loadCore(v []byte) error {
	if len(v) != 16 {
		return fmt.Errorf("cluster: the replica's page has %d bytes, want 16", len(v))
	}
	r.appliedT = binary.LittleEndian.Uint64(v)
	r.stamp = int64(binary.LittleEndian.Uint64(v[8:]))
	return nil
}
