//go:build integration

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/perduretest"
)

//go:embed realm.yaml
var definition string

// start starts a real server in the process of the test. One is enough here.
//
//lint:ignore house the example shows the defaults of perduretest
func start(t *testing.T) (context.Context, *perduretest.Cluster) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	single := strings.Replace(definition, ", {name: main-2, server: s2}, {name: main-3, server: s3}", "", 1)
	return ctx, perduretest.Start(t, perduretest.Realm(single))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect waits for as many messages as it wants, and compares their descriptions in any order.
func expect(ctx context.Context, t *testing.T, c *client.Client, endpoint, durable string, describe func(client.Delivery) string, want ...string) {
	t.Helper()
	s, err := c.Subscribe(ctx, endpoint, client.Durable(durable))
	check(t, err)
	var got []string
	for range want {
		d, err := s.Receive(ctx)
		check(t, err)
		got = append(got, describe(d))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%s has %q, want %q", endpoint, got, want)
	}
}

func invoice(d client.Delivery) string {
	return fmt.Sprintf("%s pays %v of %v", d.Key(), d.Field("cents"), d.Field("total"))
}

func letter(d client.Delivery) string {
	why, failed := d.Header("_perdure-error")
	if !failed {
		why, _ = d.Header("_perdure-reason")
	}
	return d.Key() + ": " + why
}

func TestOrdersAreBilledOrSetAside(t *testing.T) {
	ctx, servers := start(t)
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- run(running, servers.Addresses()) }()

	// The totals show the order: Ada's second order has waited for the retry of her first.
	c := servers.Connect(t)
	expect(ctx, t, c, "invoices", "mailing", invoice, "ada pays 1200 of 1200", "ada pays 300 of 1500", "bob pays 800 of 800")
	expect(ctx, t, c, "failed", "support", letter, "bob: the card has expired", "cy: an order needs a key, a number, a card and cents")
	stop()
	check(t, <-ended)
	for m, err := range c.Browse(ctx, "orders") {
		t.Errorf("order %v is left: %v", m.ID(), err)
	}
}

func TestStopLetsAPaymentFinish(t *testing.T) {
	ctx, servers := start(t)
	c := servers.Connect(t)
	check(t, place(ctx, c, order("ada", "good", 100)))
	running, stop := context.WithCancel(ctx)
	defer stop()
	check(t, runBilling(running, c, func(ctx context.Context, _, _ string, _ int64) error {
		stop() // the signal comes in the middle of the payment
		return ctx.Err()
	}))
	expect(ctx, t, c, "invoices", "mailing", invoice, "ada pays 100 of 100")
}

func TestRedrivenOrderKeepsItsIdempotencyKey(t *testing.T) {
	ctx, servers := start(t)
	c := servers.Connect(t)
	placed := order("ada", "good", 100)
	check(t, place(ctx, c, placed))
	number, _ := placed.Get("number")
	want, _ := number.AsString()
	running, stop := context.WithCancel(ctx)
	defer stop()
	var repaired atomic.Bool
	ended := make(chan error, 1)
	go func() {
		ended <- runBilling(running, c, func(_ context.Context, key, _ string, _ int64) error {
			if key != want {
				t.Errorf("the provider got the key %q, want %q", key, want)
			}
			if !repaired.Load() {
				return errors.New("the answer has timed out")
			}
			return nil
		})
	}()
	expect(ctx, t, c, "failed", "support", letter, "ada: the answer has timed out")
	repaired.Store(true)
	_, err := c.Admin().RedriveDeadLetters(ctx, "failed", client.Letters{}, "")
	check(t, err)
	expect(ctx, t, c, "invoices", "mailing", invoice, "ada pays 100 of 100")
	stop()
	check(t, <-ended)
}
