package messaging

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/message"
)

func TestInflates(t *testing.T) {
	batch := func(size int, c message.Compression) []byte {
		var b message.Builder
		if err := b.AddBody(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		return b.AppendTo(nil, message.Options{Body: c})
	}
	for name, tc := range map[string]struct {
		batch []byte
		want  bool
	}{
		"not compressed": {batch(1<<20, message.CompressNone), false},
		"small":          {batch(100<<10, message.CompressZstd), false},
		"large":          {batch(1<<20, message.CompressZstd), true},
		"no batch":       {[]byte("no batch"), false},
	} {
		if got := inflates(tc.batch); got != tc.want {
			t.Errorf("%s, %d bytes: %v", name, len(tc.batch), got)
		}
	}
}

// One works at a time, and the next waits longer than the work took.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := make(turns, 1)
		began := time.Now()
		var starts []time.Duration
		done := make(chan error)
		for range 3 {
			go func() {
				done <- turns.do(t.Context(), func() {
					starts = append(starts, time.Since(began))
					time.Sleep(time.Second)
				})
			}()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		synctest.Wait()
		if err := turns.do(ctx, func() { t.Error("worked beside another") }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after the context ended: %v", err)
		}
		for range 3 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		for i, at := range starts {
			if want := time.Duration(i) * (1 + inflateRest) * time.Second; at != want {
				t.Errorf("turn %d began after %v, want %v", i, at, want)
			}
		}
	})
}
