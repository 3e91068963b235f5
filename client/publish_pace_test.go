package client_test

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Only behind a far standby site does a small batch leave before the previous one is confirmed.
func TestPublisherSpreadsItsWindowOverTheRoundTrip(t *testing.T) {
	for name, tc := range map[string]struct {
		twoSites bool
		takes    time.Duration
		batches  int
	}{
		"a far site":     {true, 40 * time.Millisecond, 5},
		"a near site":    {true, 8 * time.Millisecond, 3},
		"a slow cluster": {false, 40 * time.Millisecond, 3},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				batches := 0
				w.with(func() {
					w.twoSites = tc.twoSites
					w.onBatch = func(*perdurepb.PublishRequest) verdict { batches++; return verdict{pause: tc.takes} }
				})
				c := w.connect()
				p, bodies := publisher(t, c), numbered(5)
				if _, err := p.Publish(t.Context(), text(bodies[0])); err != nil {
					t.Fatal(err)
				}
				for _, body := range bodies[1:] {
					p.PublishAsync(t.Context(), text(body))
					pass(tc.takes / 5)
				}
				closeAll(t, c)
				if wantStored(t, w, bodies); batches != tc.batches {
					t.Errorf("%d batches, want %d", batches, tc.batches)
				}
			})
		})
	}
}
