package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

// While the program works, the client extends every waiting message before its time is over. The
// time begins again when the program gets the message.
func TestPrefetchedMessagesAreExtended(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.durable.ackTimeoutMs = 1000
		c := w.connect()
		defer closeAll(t, c)
		const n = 10
		w.durable.add(numbered(n)...)
		s := subscribe(t, c)
		extended := func(after time.Duration) map[uint64]bool {
			time.Sleep(after)
			synctest.Wait()
			ids := map[uint64]bool{}
			w.with(func() {
				for _, m := range w.settles {
					for _, e := range m.Extensions {
						for id := e.First; id <= e.Last; id++ {
							ids[id] = e.ForMs == 1000
						}
					}
				}
				w.settles = nil
			})
			return ids
		}
		for id := uint64(1); id <= n; id++ {
			d := receive(t, s)
			if got := extended(2 * time.Millisecond); uint64(d.ID()) != id || got[id] != (id > 1) {
				t.Fatalf("the program gets message %v, want %d; extended are %v", d.ID(), id, got)
			}
			if got := extended(700 * time.Millisecond); got[id] || len(got) != int(n-id) {
				t.Fatalf("while the program has message %d, extended are %v", id, got)
			}
			if err := d.Ack(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// An ack_timeout may be longer than the longest extension that servers accept.
func TestVeryLongTimeoutIsNotExtended(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.durable.ackTimeoutMs = 2 * uint64(client.MaxNackDelay.Milliseconds())
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(1)...)
		s := subscribe(t, c)
		time.Sleep(time.Second)
		if err := receive(t, s).AckSync(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.with(func() {
			for _, m := range w.settles {
				if len(m.Extensions) > 0 {
					t.Errorf("the client asks for %v", m.Extensions)
				}
			}
		})
	})
}

// The prefetch counts on the next stream too, and so do the messages that the program still has.
func TestPrefetchOutlivesItsStream(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(10)...)
		s := subscribe(t, c, client.Prefetch(1))
		wantOnly := func(n int) (got []client.Delivery) {
			t.Helper()
			for range n {
				got = append(got, receive(t, s))
			}
			wantNothing(t, s)
			return got
		}
		held := wantOnly(1)
		if err := s.SetPrefetch(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		held = append(held, wantOnly(3)...)
		w.breakStream(t)
		wantOnly(0)
		for _, d := range held {
			if err := d.Ack(); err != nil {
				t.Fatal(err)
			}
		}
		wantOnly(4)
	})
}
