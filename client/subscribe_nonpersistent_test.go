//go:build integration

package client_test

import (
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// Non-persistent messages reach the connected subscribers that want them, and nobody else. Those that
// a slow subscriber misses are counted at both ends.
func TestNonPersistent(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNonPersistent)
}

func testNonPersistent(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 3, perduretest.Realm(txRealm))
	c := servers.Connect(t)
	p := must[*client.Publisher](t)(c.Publisher(ctx, "orders", client.NonPersistent()))
	if r, err := p.Publish(ctx, body("nobody listens")); err != nil || r.Interested || r.Confirmed || r.ID != 0 {
		t.Fatalf("%+v, %v", r, err)
	}
	one := must[*client.Subscription](t)(c.Subscribe(ctx, "orders", client.Durable("one")))
	first := must[*client.Subscription](t)(c.Subscribe(ctx, "orders"))
	second := must[*client.Subscription](t)(c.Subscribe(ctx, "orders"))
	stored := must[*client.Publisher](t)(c.Publisher(ctx, "orders"))

	const n = 50
	for i := range n {
		m := body("%d", i)
		if r, err := p.Publish(ctx, m); err != nil || !r.Interested {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	must[client.Receipt](t)(stored.Publish(ctx, body("last")))
	for i := range n {
		d := must[client.Delivery](t)(one.Receive(ctx))
		if string(d.Body()) != string(body("%d", i).Body) || d.ID() != 0 || !d.NonPersistent() || time.Since(d.Stamp()) > time.Hour {
			t.Fatalf("received %q with id %v", d.Body(), d.ID())
		}
		if err := errors.Join(d.Ack(), d.AckSync(ctx), one.AckAll(ctx, []client.Delivery{d})); err != nil {
			t.Fatal(err)
		}
	}
	if d := must[client.Delivery](t)(one.Receive(ctx)); string(d.Body()) != "last" || d.NonPersistent() || d.AckSync(ctx) != nil {
		t.Fatalf("received %q", d.Body())
	}
	got := make(chan string, 2*n)
	for _, s := range []*client.Subscription{first, second} {
		go func() {
			for {
				d, err := s.Receive(ctx)
				if err != nil {
					return
				}
				_ = d.Ack()
				select {
				case got <- string(d.Body()):
				default: // the test reads only the first messages
				}
			}
		}()
	}
	seen := map[string]bool{}
	for range n + 1 {
		text := <-got
		if seen[text] {
			t.Fatalf("both subscribers of a shared durable have %q", text)
		}
		seen[text] = true
	}

	// A subscriber that does not receive holds a few megabytes, and misses the others.
	const many = 20
	for range many {
		p.PublishAsync(ctx, &message.Message{Body: make([]byte, 1<<20)})
	}
	if err := p.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if p.Missed() == 0 {
		t.Fatal("the publisher does not know of missed messages")
	}
	must[client.Receipt](t)(stored.Publish(ctx, body("end")))
	received := uint64(0)
	for d := must[client.Delivery](t)(one.Receive(ctx)); string(d.Body()) != "end"; d = must[client.Delivery](t)(one.Receive(ctx)) {
		received++
	}
	must[client.Receipt](t)(p.Publish(ctx, body("with the number of missed messages")))
	must[client.Delivery](t)(one.Receive(ctx))
	if received == 0 || one.Missed()+received != many {
		t.Errorf("received %d, missed %d of %d", received, one.Missed(), many)
	}
	for _, d := range must[*client.Status](t)(c.Admin().Status(ctx)).Clusters[0].Stores[0].Durables {
		if d.Name == "one" && d.NonPersistentMissed != one.Missed() {
			t.Errorf("the status has %d missed messages, want %d", d.NonPersistentMissed, one.Missed())
		}
	}

	// Matchers apply.
	some := must[*client.Subscription](t)(c.Subscribe(ctx, "bills", client.Durable("some"), client.Match(`{"n":2}`)))
	bills := must[*client.Publisher](t)(c.Publisher(ctx, "bills", client.NonPersistent()))
	var batch []*message.Message
	for i := range 4 {
		batch = append(batch, body("bill %d", i).SetInt("n", int64(i)))
	}
	must[[]client.Receipt](t)(bills.PublishBatch(ctx, batch))
	if d := must[client.Delivery](t)(some.Receive(ctx)); string(d.Body()) != "bill 2" {
		t.Fatalf("received %q", d.Body())
	}

	// The next leader continues.
	servers.Kill(servers.Leader())
	arrived := make(chan error, 1)
	go func() {
		_, err := one.Receive(ctx)
		arrived <- err
	}()
	for again := true; again; {
		if _, err := p.Publish(ctx, body("new leader")); err != nil && !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		select {
		case err := <-arrived:
			if err != nil {
				t.Fatal(err)
			}
			again = false
		default: // it is not connected again
		}
	}
	if _, err := p.PublishIfLast(ctx, 0, body("x")); !errors.Is(err, client.ErrInvalidArgument) {
		t.Error(err)
	}
}
