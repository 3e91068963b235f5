package dataapi

import (
	"context"
	"time"

	"github.com/perdure/perdure/internal/longlock"
)

// lag counts the memory that waits behind the events of a watch, in its stream within the process. That stream is full
// while the watch gets the present values, and while its caller does not keep up. Otherwise it is empty, and costs nothing.
type lag struct {
	ctx  context.Context
	call *call

	mu struct {
		longlock.Mutex
		timer    *time.Timer
		armed    bool
		snapshot bool  // the present values are on their way
		event    int64 // memory of the last event
		over     bool
	}
}

// start takes room before the watch opens its stream. resumes says that it gets no present values.
func (l *lag) start(ctx context.Context, c *call, resumes bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := c.held.Behind(ctx, watchBytes); err != nil {
		return err
	}
	l.ctx, l.call = ctx, c
	l.mu.snapshot, l.mu.armed, l.mu.timer = !resumes, true, time.AfterFunc(lagEvery, l.look)
	return nil
}

// busy says that the watch is about to write an event that takes so much memory.
func (l *lag) busy(event int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.event = event; !l.mu.armed {
		l.mu.armed = true
		l.mu.timer.Reset(lagEvery)
	}
}

// caughtUp says that the caller has all present values.
func (l *lag) caughtUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.snapshot = false
	_ = l.call.held.Behind(l.ctx, 0) // less always fits
}

// look counts the stream if the watch is behind, and ends the watch if that has no room. The next events may be as large as the last.
func (l *lag) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over {
		return
	}
	var behind int64
	if l.mu.armed = l.mu.snapshot || l.call.held.Stalls(); l.mu.armed {
		behind = watchBytes + l.mu.event
	}
	if err := l.call.held.Behind(l.ctx, behind); err != nil {
		l.call.end(err)
	} else if l.mu.armed {
		l.mu.timer.Reset(lagEvery)
	}
}

// stop waits for the last look.
func (l *lag) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over = true; l.mu.timer != nil {
		l.mu.timer.Stop()
	}
}
