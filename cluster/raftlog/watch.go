package raftlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/histogram"
)

// A disk that hangs returns no error, and its caller cannot report anything. So the engine counts the calls that are
// under way, and a goroutine of its own looks at these counts.
//
// Invariant: the watch needs no disk, and no lock that a caller of the disk holds. It counts its own looks and reads
// no clock, so a process that was paused does not mistake the pause for a hung disk.
//
// Example: an fsync does not return, while other writes do. Twenty looks later, [Engine.Hung] says about 5 s.

// lookEvery is the time between two looks of the watch.
const lookEvery = 250 * time.Millisecond

// calls knows for how long the oldest of some calls has been under way. New calls join the young half. The halves
// change their roles when the old half is empty.
type calls struct {
	young  atomic.Uint32
	halves [2]callCount
	looks  atomic.Int64 // that have found calls in the old half
}

type callCount struct{ atomic.Int32 }

// begin counts a call. The caller ends the result.
func (c *calls) begin() *callCount {
	half := &c.halves[c.young.Load()]
	half.Add(1)
	return half
}

func (c *callCount) end() { c.Add(-1) }

// look runs on one goroutine.
func (c *calls) look() {
	old := 1 - c.young.Load()
	if c.halves[old].Load() > 0 {
		c.looks.Add(1)
		return
	}
	c.looks.Store(0)
	c.young.Store(old)
}

// waited returns a time that the oldest call had waited at the last look. It may have waited longer.
func (c *calls) waited() time.Duration { return time.Duration(c.looks.Load()) * lookEvery }

// Hung returns for how long a write, a sync or another call of the disk has not returned. It takes no lock.
// Waiting for room on a full disk does not count. Mode memory can hang too, when it writes its registry.
func (e *Engine) Hung() time.Duration { return e.disk.calls.waited() }

// SyncTimes returns the durations of all syncs so far. It takes no lock.
func (e *Engine) SyncTimes() histogram.Counts { return e.disk.syncTime.Counts() }

// watch looks at the disk until ctx ends.
func (e *Engine) watch(ctx context.Context) {
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		e.disk.calls.look()
		if e.opts.Mode == Async {
			e.lag.look()
		}
	}
}
