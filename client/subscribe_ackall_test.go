package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
)

func receiveAll(t *testing.T, s *client.Subscription, n int) []client.Delivery {
	t.Helper()
	all := make([]client.Delivery, n)
	for i := range all {
		all[i] = receive(t, s)
	}
	return all
}

// TestAckAll acknowledges messages of several batches, some of them twice, in one frame.
func TestAckAll(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(200)...)
		s := subscribe(t, c)
		all := receiveAll(t, s, 200)
		if err := errors.Join(all[7].Ack(), all[8].AckSync(t.Context())); err != nil {
			t.Fatal(err)
		}
		settle()
		w.with(func() { w.settles = nil })
		if err := s.AckAll(t.Context(), append(all, all[3], all[3])); err != nil {
			t.Error(err)
		}
		w.wantSettled(t, 200)
		w.with(func() {
			if n := len(w.settles); n != 1 {
				t.Errorf("%d frames for 200 messages, want 1", n)
			}
		})
		if err := errors.Join(s.AckAll(t.Context(), all), all[0].AckSync(t.Context()), s.AckAll(t.Context(), nil)); err != nil {
			t.Errorf("acknowledged again: %v", err)
		}
		wantNothing(t, s)
	})
}

// TestAckAllRefusesOthers gives deliveries that are not of the subscription. Nothing may
// be sent then.
func TestAckAllRefusesOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(2)...)
		s, other := subscribe(t, c, client.Prefetch(1)), subscribe(t, c, client.Prefetch(1))
		own, foreign := receive(t, s), receive(t, other)
		for _, second := range []client.Delivery{foreign, {}} {
			err := s.AckAll(t.Context(), []client.Delivery{own, second})
			if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "delivery 2 of 2") {
				t.Errorf("got %v", err)
			}
		}
		settle()
		w.with(func() {
			if len(w.settles) > 0 {
				t.Errorf("sent %v", w.settles)
			}
		})
	})
}

// TestAckAllReportsRefusals acknowledges ten messages. One was given back, and another
// subscriber holds one.
func TestAckAllReportsRefusals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(10)...)
		s := subscribe(t, c, client.Prefetch(10))
		all := receiveAll(t, s, 10)
		w.durable.lend(5)
		if err := all[0].NackAfter(time.Hour); err != nil {
			t.Fatal(err)
		}
		err := s.AckAll(t.Context(), all)
		if !errors.Is(err, client.ErrNotOwner) || !strings.Contains(err.Error(), "acknowledge 1 of 10") || !strings.Contains(err.Error(), "acknowledge 9 of 10") {
			t.Errorf("got %v", err)
		}
		for i, d := range all {
			if err, refused := d.AckSync(t.Context()), i == 0 || i == 4; errors.Is(err, client.ErrNotOwner) != refused {
				t.Errorf("message %d: %v", d.ID(), err)
			}
		}
		if n := w.durable.pending(); n != 2 {
			t.Errorf("%d messages are pending, want 2", n)
		}
	})
}

// TestAckAllSurvivesReconnects loses the leader while AckAll waits. The next leader gets
// the same acknowledgement, and the copies that it delivers stay in the client.
func TestAckAllSurvivesReconnects(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(120)...)
		w.durable.deaf = true
		s := subscribe(t, c)
		all := receiveAll(t, s, 120)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := s.AckAll(ctx, all); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without an answer: %v", err)
		}
		done := make(chan error, 1)
		go func() { done <- s.AckAll(context.Background(), all) }()
		w.breakStream(t)
		if err := <-done; err != nil {
			t.Error(err)
		}
		w.wantSettled(t, 120)
		wantNothing(t, s)
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.AckAll(t.Context(), all); err != nil {
			t.Errorf("after Close, the outcome is still known: %v", err)
		}
	})
}

func TestAckAllAfterTheEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(3)...)
		s := subscribe(t, c)
		all := receiveAll(t, s, 3)
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.AckAll(t.Context(), all); !errors.Is(err, client.ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

// TestAckAllSplitsFrames acknowledges every second message, which takes more ranges than
// a frame may have.
func TestAckAllSplitsFrames(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		const n = 10_000
		w.durable.add(numbered(n)...)
		s := subscribe(t, c, client.Prefetch(n))
		var every []client.Delivery
		for i, d := range receiveAll(t, s, n) {
			if i%2 == 0 {
				every = append(every, d)
			}
		}
		if err := s.AckAll(t.Context(), every); err != nil {
			t.Error(err)
		}
		if left := w.durable.pending(); left != n/2 {
			t.Errorf("%d messages are pending, want %d", left, n/2)
		}
		w.with(func() {
			if len(w.settles) != 2 {
				t.Errorf("%d frames, want 2", len(w.settles))
			}
		})
	})
}
