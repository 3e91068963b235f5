//go:build integration

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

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
