package dataapi

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/longlock"
)

// lag counts the memory that waits behind the events of a watch, in its stream within the process. That stream is full
// while the watch gets the present values, and while its caller does not keep up. Otherwise it is empty, and costs nothing.
// The stream's handler counts large values itself.
type lag struct {
	ctx   context.Context
	call  *call
	timer *time.Timer
	armed atomic.Bool

	mu struct {
		longlock.Mutex
		snapshot bool // the present values are on their way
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
	l.armed.Store(true)
	l.mu.snapshot, l.timer = !resumes, time.AfterFunc(lagEvery, l.look)
	return nil
}

// busy says that the watch is about to write an event. It does not wait for a look, so the watch can catch up meanwhile.
func (l *lag) busy() {
	if !l.armed.Swap(true) {
		l.timer.Reset(lagEvery)
	}
}

// caughtUp says that the caller has all present values.
func (l *lag) caughtUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.snapshot = false
	_ = l.call.held.Behind(l.ctx, 0) // less always fits
}

// look counts the stream if the watch is behind. It ends the watch if that finds no room, and is still behind.
func (l *lag) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over {
		return
	}
	l.armed.Store(false)
	if !l.mu.snapshot && !l.call.held.Stalls() {
		_ = l.call.held.Behind(l.ctx, 0) // less always fits
	} else if err := l.call.held.Behind(l.ctx, watchBytes); err != nil && l.call.held.Stalls() {
		l.call.end(err)
	} else {
		l.busy()
	}
}

// stop waits for the last look.
func (l *lag) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over = true; l.timer != nil {
		l.timer.Stop()
	}
}
