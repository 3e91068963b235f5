package route

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
)

const (
	FirstPause   = 15 * time.Millisecond
	longestPause = 500 * time.Millisecond
	pauseGrowth  = 1.6
)

// Pauses are the waits between rounds of tries: jittered, growing, capped.
type Pauses struct{ last time.Duration }

func (p *Pauses) Next() time.Duration {
	if p.last == 0 {
		p.last = FirstPause
	} else {
		p.last = min(longestPause, time.Duration(float64(p.last)*pauseGrowth))
	}
	// Two thirds to four thirds, so that clients spread out.
	return min(longestPause, p.last*2/3+rand.N(p.last*2/3))
}

// Retries spaces the tries of one operation, and ends them when its retry duration is over.
type Retries struct {
	Duration time.Duration // as for WithRetry
	Since    time.Time     // a long operation moves it forward while it makes progress
	Begun    int           // tries of such an operation that a server has begun to serve
	pauses   Pauses
}

// RetryFor returns retries whose duration begins now.
func RetryFor(duration time.Duration) *Retries {
	return &Retries{Duration: duration, Since: time.Now()}
}

// Next returns the pause before the next try. It returns false if the duration is over.
func (r *Retries) Next() (time.Duration, bool) {
	if r.Duration == RetryForever {
		return r.pauses.Next(), true
	}
	left := r.Duration - time.Since(r.Since)
	return min(r.pauses.Next(), left), left > 0
}

// Wait waits for the next try. It returns false if the duration is over, or if ctx ends.
func (r *Retries) Wait(ctx context.Context) bool {
	pause, ok := r.Next()
	return ok && Sleep(ctx, pause)
}

// TimedOut returns the error of an operation that has failed with err for its retry duration.
func TimedOut(duration time.Duration, err error) error {
	if duration == RetryNever {
		return err
	}
	return fmt.Errorf("%w (%v): %w", clienterr.ErrTimeout, duration, err)
}

// Restarts delays the reopening of streams that end as soon as they open, to avoid
// a tight loop. The first of them is reopened at once.
type Restarts struct {
	brief int // that lived less than a second, in a row
	wait  Pauses
}

func (r *Restarts) Pause(ctx context.Context, lived time.Duration) {
	if lived >= time.Second {
		*r = Restarts{}
		return
	}
	if r.brief++; r.brief > 1 {
		Sleep(ctx, r.wait.Next())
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
func isFault(err error) bool {
	return errors.Is(err, clienterr.ErrCorrupt) || errors.Is(err, clienterr.ErrInternal)
}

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
	var e *clienterr.Error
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
	var n, o *clienterr.Error
	if !errors.As(older, &o) || errors.As(newer, &n) && (n.Reason != "UNAVAILABLE" || o.Reason == "UNAVAILABLE") {
		if newer == nil {
			return older
		}
		return newer
	}
	return older
}

// EndOf returns the error of an operation that gives up while err is the reason for retrying. If ctx has
// ended, the error says so too.
func EndOf(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if cause == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// Sleep waits, and reports false if ctx ended first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
