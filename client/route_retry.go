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

// retries spaces the tries of one operation, and ends them when its retry duration is over.
type retries struct {
	duration time.Duration // as for WithRetry
	since    time.Time     // a long operation moves it forward while it makes progress
	pauses   pauses
}

// retryFor returns retries whose duration begins now.
func retryFor(duration time.Duration) *retries {
	return &retries{duration: duration, since: time.Now()}
}

// next returns the pause before the next try. It returns false if the duration is over.
func (r *retries) next() (time.Duration, bool) {
	if r.duration == RetryForever {
		return r.pauses.next(), true
	}
	left := r.duration - time.Since(r.since)
	return min(r.pauses.next(), left), left > 0
}

// wait waits for the next try. It returns false if the duration is over, or if ctx ends.
func (r *retries) wait(ctx context.Context) bool {
	pause, ok := r.next()
	return ok && sleep(ctx, pause)
}

// timedOut returns the error of an operation that has failed with err for its retry duration.
func timedOut(duration time.Duration, err error) error {
	if duration == RetryNever {
		return err
	}
	return fmt.Errorf("%w (%v): %w", ErrTimeout, duration, err)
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

// endOf returns the error of an operation that gives up while err is the reason for retrying. If ctx has
// ended, the error says so too.
func endOf(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if cause == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// sleep waits, and reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
