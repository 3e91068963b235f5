package client_test

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Only where commits are slow does a small batch leave before the previous one is confirmed.
func TestPublisherSpreadsItsWindowOverTheRoundTrip(t *testing.T) {
	for name, tc := range map[string]struct {
		takes, apart time.Duration
		batches      int
	}{
		"slow commits":               {4 * time.Millisecond, 800 * time.Microsecond, 5},
		"slow commits, many callers": {4 * time.Millisecond, 200 * time.Microsecond, 4},
		"quick commits":              {time.Millisecond, 200 * time.Microsecond, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				batches := 0
				w.with(func() {
					w.onBatch = func(*perdurepb.PublishRequest) verdict { batches++; return verdict{pause: tc.takes} }
				})
				c := w.connect()
				p, bodies := publisher(t, c), numbered(5)
				if _, err := p.Publish(t.Context(), text(bodies[0])); err != nil {
					t.Fatal(err)
				}
				for _, body := range bodies[1:] {
					p.PublishAsync(t.Context(), text(body))
					pass(tc.apart)
				}
				closeAll(t, c)
				if wantStored(t, w, bodies); batches != tc.batches {
					t.Errorf("%d batches, want %d", batches, tc.batches)
				}
			})
		})
	}
}
