//go:build integration

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// A durable with keys is created only if the program asks for it, and has the kind that it asked for.
func TestKeyedDurablesExist(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testKeyedDurablesExist)
}

func testKeyedDurablesExist(t *testing.T) {
	servers := startServers(t, 1, perduretest.Realm(`realm: test
clusters:
  - name: main
    durability: memory
    services: [{name: main-1, server: s1}]
    stores: [{name: prices}]
endpoints:
  - {name: prices, store: prices, templates: [ftl.standard.template, ftl.lastvalue.template, ftl.map.template]}
`))
	c, worker := servers.Connect(t), servers.Connect(t, client.WithName("worker"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a := admin.New(c)
	_, err := c.Map(ctx, "prices", "mistyped", client.MustExist())
	check(t, "open a missing map", err, client.ErrNoSuchDurable)
	_, err = c.Subscribe(ctx, "prices", client.Durable("mistyped"), client.LastValue(), client.MustExist())
	check(t, "subscribe to a missing durable", err, client.ErrNoSuchDurable)
	for d := range a.Durables(ctx, "prices", "") {
		t.Errorf("%s was created", d.Name)
	}

	for _, kind := range []client.Kind{client.KindStandard, client.KindLastValue, client.KindMap} {
		name := kind.String()
		if created, err := a.EnsureDurable(ctx, "prices", name, kind); !created || err != nil {
			t.Fatalf("%s: %v, %v", name, created, err)
		}
		if d, err := a.Durable(ctx, "prices", name); err != nil || d.Type != name {
			t.Errorf("%+v, %v; want type %s", d, err, name)
		}
	}
	if _, err := c.Map(ctx, "prices", "map", client.MustExist()); err != nil {
		t.Error(err)
	}

	// Subscriptions end with their durable, and do not create it again.
	for name, out := range map[string]time.Duration{"last-value": 0, "map": time.Second} {
		s, err := worker.Subscribe(ctx, "prices", client.Durable(name), client.LastValue())
		if err != nil {
			t.Fatal(err)
		}
		if d, err := s.Receive(ctx); err != nil || !d.EndOfSnapshot() {
			t.Fatal(d, err)
		}
		if out > 0 {
			if _, err := a.DisconnectClient(ctx, "worker", out); err != nil {
				t.Fatal(err)
			}
		}
		if err := a.DeleteDurable(ctx, "prices", name); err != nil {
			t.Fatal(err)
		}
		_, err = s.Receive(ctx)
		check(t, name, err, client.ErrDurableDeleted)
		_, err = a.Durable(ctx, "prices", name)
		check(t, name, err, client.ErrNoSuchDurable)
	}
}
