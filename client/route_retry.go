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
	begun    int           // tries of such an operation that a server has begun to serve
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

// An operation ends when the servers have failed it by faults of their own for faultPatience, and at least leastFaults
// times in a row. That leaves time for a change of leader, after which the fault may be gone.
const (
	faultPatience = 30 * time.Second
	leastFaults   = 5
)

// faults counts the tries in a row that a server has failed by a fault of its own. Another try may succeed, but
// waiting does not help. So the retry duration does not apply, which is often for ever.
type faults struct {
	n     int
	since time.Time
}

// isFault reports whether err is such a fault.
func isFault(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrInternal) }

// lasts records whether a try has failed by a fault, and reports whether the faults have lasted for patience.
func (f *faults) lasts(fault bool, patience time.Duration) bool {
	if !fault {
		*f = faults{}
		return false
	}
	if f.n++; f.n == 1 {
		f.since = time.Now()
	}
	return f.n >= leastFaults && time.Since(f.since) >= patience
}

// last records how a try has failed. If the operation must end, it returns the error for that.
func (f *faults) last(err error, fault bool) error {
	var e *Error
	if !f.lasts(fault && errors.As(err, &e), faultPatience) {
		return nil
	}
	final := *e
	final.Retryable, final.Message = false, fmt.Sprintf("%s (%d tries in a row have failed)", e.Message, f.n)
	return &final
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
