// Package testwait lets a test wait for a condition that causes no event.
//
// This package is not offered to users, and may change in any version.
package testwait

import (
	"context"
	"errors"
	"time"
)

// Poll says how a test waits.
type Poll struct {
	Limit time.Duration
	Every time.Duration
	Most  time.Duration // if it is above Every, the pauses grow with the wait, up to this
}

// For calls check until it returns nil. At the limit, or at the end of ctx, it returns the last error.
func (p Poll) For(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, p.Limit)
	defer cancel()
	var last error
	for began := time.Now(); ; {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err // the real error, and not that the time is over
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(min(p.Every+time.Since(began)/8, max(p.Every, p.Most))):
		}
	}
}

// TB is what Until needs of a test.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

var errNotYet = errors.New("it does not hold")

// Holds is For with a condition. It reports whether that holds in time.
func (p Poll) Holds(condition func() bool) bool {
	return p.For(context.Background(), func(context.Context) error {
		if condition() {
			return nil
		}
		return errNotYet
	}) == nil
}

// Until fails the test unless a condition holds in time.
func (p Poll) Until(t TB, what string, condition func() bool) {
	t.Helper()
	if !p.Holds(condition) {
		t.Fatalf("%s: not after %v", what, p.Limit)
	}
}
