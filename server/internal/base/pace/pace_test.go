package pace

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// appendsFor returns the appends of a server that is busy for some time.
func appendsFor(busy time.Duration) func() uint64 {
	began := time.Now()
	return func() uint64 { return uint64(min(time.Since(began), busy)) }
}

// The work takes its share of the time while the server is busy, whatever the length of its pieces. Otherwise it never rests.
func TestWorkYieldsOnlyToClients(t *testing.T) {
	const work = 10 * time.Second
	for _, c := range []struct {
		share      float64
		busy, want time.Duration
	}{
		{Quarter, time.Hour, 4 * work},
		{0.5, time.Hour, 2 * work},
		{1, time.Hour, work},
		{Quarter, 0, work},
		{Quarter, work, work + work*3/4},
	} {
		for _, piece := range []time.Duration{100 * time.Microsecond, time.Millisecond, 20 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				yield, began := Yielding(t.Context(), c.share, appendsFor(c.busy)), time.Now()
				for range work / piece {
					time.Sleep(piece) // stands for work
					if err := yield(); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(began); (took - c.want).Abs() > c.want/50 {
					t.Errorf("%+v, in pieces of %v: the work takes %v", c, piece, took)
				}
			})
		}
	}
}

// The work does not rest for time in which it only waited, and it ends with its context.
func TestWorkWaitsAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		yield := Yielding(ctx, Quarter, appendsFor(2*time.Hour))
		time.Sleep(time.Hour)
		began := time.Now()
		if err := yield(); err != nil || time.Since(began) > time.Second {
			t.Errorf("it rests for %v: %v", time.Since(began), err)
		}
		over := errors.New("over")
		cancel(over)
		if err := yield(); !errors.Is(err, over) {
			t.Errorf("it ends with %v", err)
		}
		time.Sleep(longest)
		if err := yield(); !errors.Is(err, over) {
			t.Errorf("it ends with %v", err)
		}
	})
}
