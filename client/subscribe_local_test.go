//go:build integration

package client_test

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// A subscriber with NoLocal gets the messages of others only, whether its client opens publishers
// before or later, in transactions, and under the next leader.
func TestNoLocal(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNoLocal)
}

func testNoLocal(t *testing.T) {
	ctx := txContext(t)
	servers := startServers(t, 3, perduretest.Realm(txRealm))
	own, other := servers.Connect(t), servers.Connect(t)
	if _, err := own.Subscribe(ctx, "orders", client.Durable("work"), client.NoLocal()); !errors.Is(err, client.ErrKindMismatch) {
		t.Fatalf("a shared durable: %v", err)
	}
	before := must[*client.Publisher](t)(own.Publisher(ctx, "orders"))
	s := must[*client.Subscription](t)(own.Subscribe(ctx, "orders", client.Durable("one"), client.NoLocal()))
	later := must[*client.Publisher](t)(own.Publisher(ctx, "orders"))
	foreign := must[*client.Publisher](t)(other.Publisher(ctx, "orders"))
	round := func(text string) {
		t.Helper()
		must[client.Receipt](t)(before.Publish(ctx, body("local")))
		must[client.Receipt](t)(later.Publish(ctx, body("local")))
		must[[]client.Receipt](t)(own.Tx().Publish("orders", body("local")).Commit(ctx))
		must[client.Receipt](t)(foreign.Publish(ctx, body("%s", text)))
		d := must[client.Delivery](t)(s.Receive(ctx))
		if string(d.Body()) != text {
			t.Fatalf("received %q, want %q", d.Body(), text)
		}
		if err := d.AckSync(ctx); err != nil {
			t.Fatal(err)
		}
	}
	round("first")
	leader := servers.Leader()
	servers.Kill(leader)
	round("second")
	servers.Restart(leader)
	later = must[*client.Publisher](t)(own.Publisher(ctx, "orders"))
	round("third")

	// Without the option, the durable takes all messages again.
	if err := s.Close(ctx); err != nil {
		t.Fatal(err)
	}
	s = must[*client.Subscription](t)(own.Subscribe(ctx, "orders", client.Durable("one")))
	must[client.Receipt](t)(before.Publish(ctx, body("local again")))
	if d := must[client.Delivery](t)(s.Receive(ctx)); string(d.Body()) != "local again" {
		t.Fatalf("received %q", d.Body())
	}
}
