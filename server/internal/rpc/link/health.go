package link

import (
	"sync"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
)

const (
	// mentionAfter is how long a pair fails before operators see its error. A change of leader is shorter.
	mentionAfter = time.Second
	// StallAfter is how long a pair fails before it counts as stalled.
	StallAfter = 10 * time.Second

	// A pair that fails waits for a quarter of the time for which it has failed, within these bounds.
	shortestPause, longestPause = 10 * time.Millisecond, 2 * time.Second
)

// Progress is what the present leader of a source has seen of a pair.
type Progress struct {
	Connected bool   // the leader of the destination has answered on the present stream
	Server    string // that leader; empty unless Connected
	SentBytes uint64 // of commands, repeated ones included

	Err          string // the last error; it stays when the pair works again
	ErrAt        time.Time
	FailingSince time.Time // zero while the pair works, is paused or is idle
	Idle         bool      // one of its stores is suspended, read-only or full, but there is nothing to send
}

// health has the progress of a pair. The goroutine of the pair changes it, and any goroutine reads it.
type health struct {
	mu      sync.Mutex
	now     Progress
	since   time.Time // of the first try in a row that has failed, also while the pair was idle
	stalled bool      // an event has said so
}

func (h *health) progress() Progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.now
}

// connected records the server that answers, or that none does.
func (h *health) connected(server string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now.Connected, h.now.Server = server != "", server
}

func (h *health) add(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now.SentBytes += uint64(bytes)
}

// rest ends a time of failures, and reports whether the pair had stalled.
func (h *health) rest() (stalled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	stalled, h.stalled = h.stalled, false
	h.since, h.now.FailingSince, h.now.Idle = time.Time{}, time.Time{}, false
	return stalled
}

// fail records a failure; idle says that it holds up no message. fail returns how long the pair waits, and reports
// whether it has just stalled.
func (h *health) fail(err error, idle bool, now time.Time) (pause time.Duration, stalls bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.since.IsZero() {
		h.since = now
	}
	if h.now.Idle = idle; idle {
		h.now.FailingSince = time.Time{}
	} else if h.now.FailingSince.IsZero() {
		h.now.FailingSince = now
	}
	lasted := now.Sub(h.since)
	if lasted >= mentionAfter {
		h.now.Err, h.now.ErrAt = err.Error(), now
	}
	stalls = !idle && now.Sub(h.now.FailingSince) >= StallAfter && !h.stalled
	h.stalled = h.stalled || stalls
	return min(max(lasted/4, shortestPause), longestPause), stalls
}

// failed records a failure, and returns how long the pair waits before it tries again.
func (p *pair) failed(err error, idle bool) time.Duration {
	p.links.Process.Logger.Debug("a link tries again", "from", p.from, "to", p.to, "err", err)
	pause, stalls := p.health.fail(err, idle, time.Now())
	if stalls {
		p.note(eventlog.LinkStalled, "has failed for %v: %v", StallAfter, err)
	}
	return pause
}

// works records that the destination has stored messages, or has all of them.
func (p *pair) works() {
	if p.health.rest() {
		p.note(eventlog.LinkRecovered, "works again")
	}
}
