//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// txRealm has stores of two clusters.
const txRealm = `
realm: shop
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: orders, durables: [{name: work, type: shared}, {name: one, type: standard}]}
      - {name: bills, durables: [{name: all, type: standard}]}
      - {name: loose, publisher_mode: noconfirm, durables: [{name: all, type: standard}]}
  - name: other
    services: [{name: other-1, server: s1}]
    stores: [{name: far, durables: [{name: all, type: standard}]}]
endpoints:
  - {name: orders, store: orders, default_durable: work}
  - {name: bills, store: bills, default_durable: all, templates: [ftl.standard.template]}
  - {name: loose, store: loose, default_durable: all}
  - {name: far, store: far, default_durable: all}
`

func body(format string, args ...any) *message.Message {
	return &message.Message{Body: fmt.Appendf(nil, format, args...)}
}

func txContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// A worker receives an order, writes a bill and acknowledges the order, in one transaction. Each
// order gets one bill, although leaders are killed, workers end in the middle of their work, and
// two of them may have the same order.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testExactlyOnce)
}

func testExactlyOnce(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 3, perduretest.Realm(txRealm))
	const orders = 300
	c := servers.Connect(t)
	p := must[*client.Publisher](t)(c.Publisher(ctx, "orders"))
	for i := range orders {
		p.PublishAsync(ctx, body("%d", i))
	}
	if err := p.Flush(ctx); err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	billed := 0
	progress := make(chan int, 2*orders)
	work := func(limit int) {
		worker, err := client.Connect(ctx, servers.Addresses(), client.WithDialer(servers.Dial))
		if err != nil {
			t.Error(err)
			return
		}
		defer worker.Close(ctx)
		s, err := worker.Subscribe(ctx, "orders", client.Prefetch(10))
		if err != nil {
			t.Error(err)
			return
		}
		for range limit {
			d, err := s.Receive(ctx)
			if err != nil {
				return
			}
			_, err = worker.Tx().Publish("bills", body("bill %s", d.Body())).Ack(d).Commit(ctx)
			switch {
			case err == nil:
				mu.Lock()
				billed++
				progress <- billed
				mu.Unlock()
			case errors.Is(err, client.ErrConflict): // another worker has done it
			case errors.Is(err, client.ErrOutcomeUnknown):
				_ = d.Nack()
			default:
				if ctx.Err() == nil {
					t.Errorf("order %s: %v", d.Body(), err)
				}
				return
			}
		}
	}
	workers, stop := context.WithCancel(ctx)
	defer stop()
	var wait sync.WaitGroup
	for range 3 {
		wait.Go(func() {
			for workers.Err() == nil { // each program handles some orders, and is started again
				work(25)
				if mu.Lock(); billed >= orders-60 {
					stop()
				}
				mu.Unlock()
			}
		})
	}
	for killed := ""; ; {
		var n int
		select {
		case n = <-progress:
		case <-workers.Done():
		}
		if n == 0 {
			break
		}
		if n%80 == 0 {
			if killed != "" {
				servers.Restart(killed)
			}
			killed = servers.Leader()
			servers.Kill(killed)
		}
	}
	wait.Wait()

	// The rest in large transactions.
	left := must[*client.Subscription](t)(c.Subscribe(ctx, "orders", client.Prefetch(1000)))
	wait.Go(func() {
		for {
			rest, err := left.Fetch(ctx, 50)
			if err != nil {
				return
			}
			tx := c.Tx().Ack(rest...)
			for _, d := range rest {
				tx.Publish("bills", body("bill %s", d.Body()))
			}
			if receipts, err := tx.Commit(ctx); err != nil || len(receipts) != len(rest) {
				t.Errorf("%d receipts for %d orders: %v", len(receipts), len(rest), err)
			}
		}
	})
	bills := must[*client.Subscription](t)(c.Subscribe(ctx, "bills"))
	for seen := map[string]bool{}; len(seen) < orders; {
		d, err := bills.Receive(ctx)
		if err != nil {
			t.Fatalf("%d of %d orders have bills: %v", len(seen), orders, err)
		}
		seen[string(d.Body())] = true
		if err := d.AckSync(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := left.Close(ctx); err != nil {
		t.Fatal(err)
	}
	wait.Wait()
	status := must[*client.Status](t)(c.Admin().Status(ctx))
	for _, st := range status.Clusters[0].Stores {
		if st.Name == "bills" && message.ID(st.LastID).Counter() != orders {
			t.Errorf("%d orders have %d bills", orders, message.ID(st.LastID).Counter())
		}
	}
}

func TestTransactionRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionRefused)
}

func testTransactionRefused(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 3, perduretest.Realm(txRealm))
	c := servers.Connect(t)
	ids := must[[]client.Receipt](t)(c.Tx().Publish("orders", body("a"), body("b")).Publish("bills", body("c")).Publish("orders", body("d")).ExpectLast("orders", 0).Commit(ctx))
	if len(ids) != 4 || ids[1].ID != ids[0].ID+1 || ids[3].ID != ids[0].ID+2 || ids[2].Store != "bills" || ids[3].Store != "orders" {
		t.Fatalf("receipts %+v", ids)
	}
	last := ids[3].ID

	if _, err := c.Tx().Publish("orders", body("x")).Publish("far", body("y")).Commit(ctx); !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "one cluster") {
		t.Errorf("stores of two clusters: %v", err)
	}
	if _, err := c.Tx().Publish("orders", body("x")).ExpectLast("orders", last-1).Commit(ctx); !errors.Is(err, client.ErrConflict) {
		t.Errorf("the store has newer messages: %v", err)
	}
	if _, err := c.Tx().Publish("nowhere", body("x")).Commit(ctx); !errors.Is(err, client.ErrNoSuchEndpoint) {
		t.Errorf("an endpoint that does not exist: %v", err)
	}
	if _, err := c.Tx().Publish("orders", nil).Commit(ctx); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("no message: %v", err)
	}
	if _, err := c.Tx().Publish("orders", &message.Message{Body: make([]byte, 9<<20)}).Commit(ctx); !errors.Is(err, client.ErrMessageTooLarge) {
		t.Errorf("a large message: %v", err)
	}
	if _, err := c.Tx().Publish("loose", body("x")).Commit(ctx); err != nil {
		t.Errorf("an endpoint that confirms nothing: %v", err)
	}

	for _, endpoint := range []string{"bills", "loose"} {
		p := must[*client.Publisher](t)(c.Publisher(ctx, endpoint))
		before := must[client.Receipt](t)(p.PublishIfLast(ctx, 1, body("second"))) // each has one
		if _, err := p.PublishIfLast(ctx, 1, body("third")); !errors.Is(err, client.ErrConflict) {
			t.Errorf("%s: published after an older message than the last: %v", endpoint, err)
		}
		if r, err := p.PublishIfLast(ctx, before.ID, body("third")); err != nil || r.ID != before.ID+1 || !r.Confirmed {
			t.Errorf("%s: %+v, %v", endpoint, r, err)
		}
		if err := p.Flush(ctx); err != nil {
			t.Errorf("%s: the error of a refused transaction came twice: %v", endpoint, err)
		}
	}

	// A refused transaction leaves its deliveries to the program.
	s := must[*client.Subscription](t)(c.Subscribe(ctx, "orders", client.Prefetch(3)))
	got := must[client.Delivery](t)(s.Receive(ctx))
	second := must[client.Delivery](t)(s.Receive(ctx))
	refused := c.Tx().Ack(got).Publish("bills", body("x")).ExpectLast("orders", 1)
	if _, err := refused.Commit(ctx); !errors.Is(err, client.ErrConflict) {
		t.Fatalf("an acknowledgement with a condition that does not hold: %v", err)
	}
	if _, err := refused.Publish("bills", body("y")).Commit(ctx); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("changed after Commit: %v", err)
	}
	if err := got.AckSync(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Tx().Ack(got, second).Publish("bills", body("x")).Commit(ctx); !errors.Is(err, client.ErrConflict) {
		t.Fatalf("acknowledged before: %v", err)
	}
	if _, err := c.Tx().Ack(second).Commit(ctx); err != nil {
		t.Fatal(err)
	}
	if err := second.Ack(); err != nil { // as Consume does after a handler has committed
		t.Fatal(err)
	}
	// The credit comes back: more messages arrive than the prefetch allows at once.
	for i := range 20 {
		must[[]client.Receipt](t)(c.Tx().Publish("orders", body("%d", i)).Commit(ctx))
		d := must[client.Delivery](t)(s.Receive(ctx))
		if d.DeliveryCount() > 0 {
			t.Fatalf("%s was delivered before", d.Body())
		}
		must[[]client.Receipt](t)(c.Tx().Ack(d).Commit(ctx))
	}
}

// Many goroutines commit at once, and refused transactions do not hold up the others.
func TestTransactionsAtOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionsAtOnce)
}

func testTransactionsAtOnce(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 3, perduretest.Realm(txRealm))
	c := servers.Connect(t)
	var wait sync.WaitGroup
	var mu sync.Mutex
	ids := map[message.ID]bool{}
	for range 40 {
		wait.Go(func() {
			for i := range 25 {
				tx := c.Tx().Publish("orders", body("%d", i))
				if i%5 == 4 {
					tx.ExpectLast("bills", 7)
				}
				r, err := tx.Commit(ctx)
				if i%5 == 4 {
					if !errors.Is(err, client.ErrConflict) {
						t.Errorf("condition that does not hold: %v", err)
					}
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				ids[r[0].ID] = true
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	if len(ids) != 40*20 {
		t.Errorf("%d ids", len(ids))
	}
}
