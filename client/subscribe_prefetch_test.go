package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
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

// Messages that a program never got have no failed delivery, whether it hangs or closes.
func TestPrefetchedMessagesDoNotFail(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPrefetchedMessagesDoNotFail)
}

func testPrefetchedMessagesDoNotFail(t *testing.T) {
	servers := startServers(t, 1, perduretest.Realm(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: flights
        durables:
          - {name: hangs, type: shared, max_deliveries: 9, discard_failed: true, ack_timeout: 3s}
          - {name: closes, type: shared, max_deliveries: 9, discard_failed: true}
endpoints: [{name: flights, store: flights}]
`))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := servers.Connect(t)
	tx := c.Tx()
	for _, body := range numbered(5) {
		tx.Publish("flights", text(body))
	}
	if _, err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"hangs", "closes"} {
		first := subscribe(t, c, client.Durable(name), client.Prefetch(5))
		begun := receive(t, first)
		if name == "closes" {
			if err := first.Close(ctx); err != nil {
				t.Fatal(err)
			}
		}
		second := subscribe(t, c, client.Durable(name))
		for range 5 {
			d := receive(t, second)
			if failed := d.FailedDeliveries() > 0; failed != (d.ID() == begun.ID()) {
				t.Errorf("%s: message %v has %d failed deliveries; the program had begun only %v", name, d.ID(), d.FailedDeliveries(), begun.ID())
			}
			if err := d.AckSync(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if err := second.Close(ctx); err != nil {
			t.Fatal(err)
		}
		if name == "hangs" { // it gets messages again as soon as it asks
			if _, err := c.Tx().Publish("flights", text("more")).Commit(ctx); err != nil {
				t.Fatal(err)
			}
			if d := receive(t, first); string(d.Body()) != "more" {
				t.Errorf("the subscriber that hung receives %q", d.Body())
			}
		}
	}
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

// A raised prefetch counts on the present stream and on the next one.
func TestRaisePrefetch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.durable.add(numbered(10)...)
		s := subscribe(t, c, client.Prefetch(1))
		wantOnly := func(n int) {
			t.Helper()
			for range n {
				receive(t, s)
			}
			wantNothing(t, s)
		}
		wantOnly(1)
		s.RaisePrefetch(4)
		s.RaisePrefetch(2)
		s.RaisePrefetch(-1)
		wantOnly(3)
		w.breakStream(t)
		wantOnly(4) // the same messages again
	})
}
