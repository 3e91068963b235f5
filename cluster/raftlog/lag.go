package raftlog

import (
	"sync"
	"sync/atomic"
	"time"
)

// Mode async confirms a write before its sync. If no sync returns, a power cut could take any number of confirmed
// writes. So the engine holds its confirmations back while a round of its timer lasts longer than maxLag.
//
// Invariant: confirmations keep their order, and no caller of Append waits. So the groups still send heartbeats,
// answer operators, and hand their leadership over, as in mode sync.
//
// Example: an fsync takes 30 s. The engine confirms the writes of the first 2 s at once, and the others after 30 s.

// maxLag is how long a round of syncs may last before mode async stops confirming.
const maxLag = 2 * time.Second

// lag holds confirmations back. Its zero value holds none.
type lag struct {
	holds atomic.Bool // changes under mu

	mu     sync.Mutex
	syncs  bool          // a round is under way
	lasted time.Duration // that round, counted in looks
	// held has one element for each unconfirmed write, as the queue of mode sync has. The same limits bound both:
	// Raft's bytes in flight to a follower, and the hand-over of a leader whose writes do not complete.
	held []func(here bool)
}

// confirm runs the done function of a write, now or at the end of the round.
func (l *lag) confirm(done func(here bool)) {
	if !l.holds.Load() || !l.hold(done) {
		done(true)
	}
}

func (l *lag) hold(done func(here bool)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.holds.Load() {
		return false
	}
	l.held = append(l.held, done)
	return true
}

func (l *lag) beginRound() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.syncs, l.lasted = true, 0
}

func (l *lag) endRound() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, done := range l.held {
		done(false)
	}
	l.syncs, l.held = false, nil
	l.holds.Store(false)
}

func (l *lag) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.syncs {
		l.lasted += lookEvery
		l.holds.Store(l.lasted >= maxLag)
	}
}
