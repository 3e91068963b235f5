package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// The usual program ends Consume and Close with the context of a signal. Messages
// that it has handled must not be delivered again, and messages that it has
// published must be stored.
func TestOneContextEndsConsumeAndClose(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		w.durable.add(numbered(10)...)
		s := subscribe(t, c)
		p := publisher(t, c)
		w.with(func() {
			w.onBatch = func(*perdurepb.PublishRequest) verdict { return verdict{pause: 100 * time.Millisecond} }
		})
		ctx, signal := context.WithCancel(t.Context())
		defer signal()
		var futures []client.Future
		err := s.Consume(ctx, func(_ context.Context, d client.Delivery) error {
			futures = append(futures, p.PublishAsync(context.Background(), text(string(d.Body()))))
			if d.ID() == 3 {
				signal()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Consume: %v", err)
		}
		w.durable.change(func() {
			if !slices.Equal(w.durable.acked, []uint64{1, 2, 3}) {
				t.Errorf("acknowledged when Consume returned: %v", w.durable.acked)
			}
		})
		if err := c.Close(ctx); err != nil {
			t.Errorf("Close: %v", err)
		}
		for i, f := range futures {
			if _, err := f.Wait(t.Context()); err != nil {
				t.Errorf("message %d: %v", i, err)
			}
		}
		if got := w.stored(); !slices.Equal(got, numbered(3)) {
			t.Errorf("stored %q", got)
		}
	})
}

// If its context has ended, Close still has time to send acknowledgements, even while
// the leader changes.
func TestCloseSendsAcknowledgements(t *testing.T) {
	for _, change := range []bool{false, true} {
		t.Run(fmt.Sprintf("leader changes %v", change), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.connect()
				w.durable.add("0")
				s := subscribe(t, c)
				d := receive(t, s)
				if change {
					w.kill("s1")
					time.AfterFunc(200*time.Millisecond, func() { w.lead("s2") })
					synctest.Wait()
				}
				if err := d.Ack(); err != nil {
					t.Error(err)
				}
				ended, end := context.WithCancel(t.Context())
				end()
				if err := c.Close(ended); err != nil {
					t.Errorf("Close: %v", err)
				}
				if n := w.durable.pending(); n != 0 {
					t.Errorf("%d messages will be delivered again", n)
				}
			})
		})
	}
}

// Every AckSync of a delivery returns the same outcome, whichever call settled it.
func TestAckSyncAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(4)...)
		s := subscribe(t, c)
		sync, acked, nacked, lent := receive(t, s), receive(t, s), receive(t, s), receive(t, s)
		w.durable.change(func() { w.durable.deaf = true }) // as if no server answered
		if err := errors.Join(acked.Ack(), nacked.Nack()); err != nil {
			t.Fatal(err)
		}
		for name, d := range map[string]client.Delivery{"after AckSync": sync, "after Ack": acked} {
			for range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				if err := d.AckSync(ctx); !errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("%s, and no server answers: %v", name, err)
				}
				cancel()
			}
		}
		if err := nacked.AckSync(t.Context()); !errors.Is(err, client.ErrNotOwner) {
			t.Errorf("after Nack: %v", err)
		}
		w.kill("s1")
		w.durable.change(func() { w.durable.deaf = false })
		w.lead("s2")
		for range 2 {
			if err := errors.Join(sync.AckSync(t.Context()), acked.AckSync(t.Context())); err != nil {
				t.Errorf("when a server answers: %v", err)
			}
		}
		w.durable.change(func() {
			if slices.Contains(w.durable.ids, 1) || slices.Contains(w.durable.ids, 2) {
				t.Errorf("pending: %v", w.durable.ids)
			}
			w.durable.holder[4] = &fakeSubscriber{}
		})
		for range 2 {
			if err := lent.AckSync(t.Context()); !errors.Is(err, client.ErrNotOwner) {
				t.Errorf("of a message that another subscriber has: %v", err)
			}
		}
	})
}

// When the subscription has ended, the outcome of an acknowledgement that was sent
// is unknown.
func TestAckSyncAfterTheEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		w.durable.add(numbered(3)...)
		s := subscribe(t, c)
		sync, acked, open := receive(t, s), receive(t, s), receive(t, s)
		w.durable.change(func() { w.durable.deaf = true })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := errors.Join(acked.Ack(), sync.AckSync(ctx)); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Error(err)
		}
		closeAll(t, c)
		for name, d := range map[string]client.Delivery{"AckSync": sync, "Ack": acked} {
			if err := d.AckSync(t.Context()); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, client.ErrClosed) {
				t.Errorf("after %s: %v", name, err)
			}
		}
		if err := open.AckSync(t.Context()); !errors.Is(err, client.ErrClosed) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("of a delivery that was never settled: %v", err)
		}
	})
}
