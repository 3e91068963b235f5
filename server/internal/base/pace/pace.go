// Package pace lets long background work yield to clients.
//
// A backup or a verification that never rests delays every publish. One that always rests cannot keep up with a large
// store. So the work rests only while the server appends to its logs. For example, a backup runs at full speed at night, and
// takes a quarter of the time from the first publish on.
package pace

import (
	"context"
	"time"
)

const (
	// slice is how long the work runs at a time.
	slice = 2 * time.Millisecond
	// A piece counts as at most longest. If it took more, it was waiting for something else.
	longest = 50 * time.Millisecond
	// lookEvery is the time between two looks at the logs.
	lookEvery = 20 * time.Millisecond
	// idleAfter is the time without an append after which the server is idle.
	idleAfter = 250 * time.Millisecond
)

// Quarter is the share of the time that leaves most of a disk or a processor to clients.
const Quarter = 0.25

// Yielding returns a function that the work calls between small pieces. The function returns an error when ctx ends.
//
// appended returns a number that changes with each append. While it changes, the function sleeps, so that the work takes only
// share of the time. It measures elapsed time, so the work sleeps longer on a busy machine.
func Yielding(ctx context.Context, share float64, appended func() uint64) func() error {
	since, seen := time.Now(), appended()
	looked := since
	var changed time.Time
	return func() error {
		now := time.Now()
		worked := now.Sub(since)
		if worked < slice {
			return context.Cause(ctx)
		}
		if now.Sub(looked) >= lookEvery {
			was := seen
			looked, seen = now, appended()
			if seen != was {
				changed = now
			}
		}
		if now.Sub(changed) < idleAfter {
			select {
			case <-ctx.Done():
			case <-time.After(time.Duration(float64(min(worked, longest)) * (1/share - 1))):
			}
		}
		since = time.Now()
		return context.Cause(ctx)
	}
}
