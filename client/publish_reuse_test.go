package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// The client uses batches and frames again. These tests keep what a program may keep, and look at it later.

// TestFutureOutlivesLaterMessages keeps the Future of a message that has joined the batch of a Publish.
func TestFutureOutlivesLaterMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		p := publisher(t, c)
		publish := func(i int) {
			if r, err := p.Publish(t.Context(), text(fmt.Sprint(i))); err != nil || r.ID != message.ID(i+1) {
				t.Errorf("message %d: %+v, %v", i, r, err)
			}
		}
		publish(0)
		w.freeze("s1")
		own := p.PublishAsync(t.Context(), text("1"))
		var waiting sync.WaitGroup
		waiting.Go(func() { publish(2) })
		synctest.Wait()
		joined := p.PublishAsync(t.Context(), text("3"))
		w.thaw("s1")
		waiting.Wait()
		publish(4)
		publish(5)
		for id, f := range map[message.ID]client.Future{2: own, 4: joined} {
			<-f.Done()
			if r, err := f.Wait(t.Context()); err != nil || r.ID != id {
				t.Errorf("the future of id %d has %+v, %v", id, r, err)
			}
		}
		wantStored(t, w, numbered(6))
	})
}

// TestReceiptsSurviveCancelsAndRepeats lets several goroutines publish, give up and flush, while the server loses
// answers. Each receipt must name its own message.
func TestReceiptsSurviveCancelsAndRepeats(t *testing.T) {
	for _, callers := range []int{1, 3} {
		inWorld(t, func(t *testing.T, w *world) {
			batches := 0
			w.onBatch = func(*perdurepb.PublishRequest) verdict {
				batches++
				return verdict{pause: 2 * time.Millisecond, lose: batches%17 == 0}
			}
			c := w.connect()
			defer closeAll(t, c)
			p := publisher(t, c)
			const each = 100
			var publishing sync.WaitGroup
			for caller := range callers {
				publishing.Go(func() {
					for i := range each {
						body, patience := fmt.Sprint(caller, "/", i), time.Hour
						if i%5 == 0 {
							patience = time.Millisecond
						}
						ctx, cancel := context.WithTimeout(t.Context(), patience)
						r, err := p.Publish(ctx, text(body))
						cancel()
						if err == nil && w.stored()[r.ID-1] != body || err != nil && (i%5 != 0 || !errors.Is(err, client.ErrOutcomeUnknown)) {
							t.Errorf("message %s: %+v, %v", body, r, err)
						}
						if i%7 == 0 {
							if err := p.Flush(t.Context()); err != nil {
								t.Error(err)
							}
						}
					}
				})
			}
			publishing.Wait()
			if n := len(w.stored()); n != callers*each {
				t.Errorf("%d callers have stored %d messages", callers, n)
			}
		})
	}
}

// TestDeliveriesOutliveLaterFrames gets each message in a frame of its own.
func TestDeliveriesOutliveLaterFrames(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		s := subscribe(t, c)
		var kept []client.Delivery
		var bodies [][]byte
		for _, body := range numbered(20) {
			w.durable.add(body)
			d := receive(t, s)
			kept, bodies = append(kept, d), append(bodies, d.Body())
		}
		for i, d := range kept {
			if string(bodies[i]) != fmt.Sprint(i) || string(d.Body()) != fmt.Sprint(i) || d.ID() != message.ID(i+1) {
				t.Errorf("message %d has id %d, and the bodies %q and %q", i, d.ID(), bodies[i], d.Body())
			}
			if err := d.AckSync(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}
