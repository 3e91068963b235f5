package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	firstPause   = 15 * time.Millisecond
	longestPause = 500 * time.Millisecond
	pauseGrowth  = 1.6
)

// pauses are the waits between rounds of tries: jittered, growing, capped.
type pauses struct{ last time.Duration }

func (p *pauses) next() time.Duration {
	if p.last == 0 {
		p.last = firstPause
	} else {
		p.last = min(longestPause, time.Duration(float64(p.last)*pauseGrowth))
	}
	// Two thirds to four thirds, so that clients spread out.
	return min(longestPause, p.last*2/3+rand.N(p.last*2/3))
}

// restarts delays the reopening of streams that end as soon as they open, to avoid
// a tight loop. The first of them is reopened at once.
type restarts struct {
	brief int // that lived less than a second, in a row
	wait  pauses
}

func (r *restarts) pause(ctx context.Context, lived time.Duration) {
	if lived >= time.Second {
		*r = restarts{}
		return
	}
	if r.brief++; r.brief > 1 {
		sleep(ctx, r.wait.next())
	}
}

// telling returns the more informative of two errors. That is the newer one, unless
// it only says that time was over or that a server could not be reached, and the
// older one is a server's answer.
func telling(newer, older error) error {
	var n, o *Error
	if !errors.As(older, &o) || errors.As(newer, &n) && (n.Reason != "UNAVAILABLE" || o.Reason == "UNAVAILABLE") {
		if newer == nil {
			return older
		}
		return newer
	}
	return older
}

// endOf returns the error for a ctx that ended while err was the reason for
// retrying.
func endOf(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// sleep waits, and reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// atLeast returns a context that ends with ctx, but not within d from now.
func atLeast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	timer := time.AfterFunc(d, func() {
		select {
		case <-ctx.Done():
			cancel(context.Cause(ctx))
		case <-later.Done():
		}
	})
	return later, func() {
		timer.Stop()
		cancel(nil)
	}
}
