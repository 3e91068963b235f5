//go:build integration

package client_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// A time to live that a template gets later applies to the durables made from it. An unused one is
// deleted when it is over.
func TestDurableTTL(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDurableTTL)
}

func testDurableTTL(t *testing.T) {
	servers := startServers(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a := admin.New(servers.Connect(t))
	r, err := a.GetRealm(ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	apply := func(more string, opts ...client.ApplyOption) {
		t.Helper()
		text := strings.Replace(string(r.Document), "name: shared, type: shared", "name: shared, type: shared"+more, 1)
		if _, err := a.ApplyRealm(ctx, []byte(text), "template", opts...); err != nil {
			t.Fatal(err)
		}
	}
	apply("")
	if _, err := a.EnsureDurable(ctx, "default", "d", client.Shared()); err != nil {
		t.Fatal(err)
	}
	apply(", durable_ttl: 1h")
	if d, err := a.Durable(ctx, "default", "d"); err != nil || d.TTL != time.Hour || d.Expires == 0 || d.Expires > time.Hour {
		t.Fatalf("%+v, %v", d, err)
	}
	for range 2 {
		if _, err := servers.Connect(t).Publish(ctx, "default", &message.Message{}); err != nil {
			t.Fatal(err)
		}
	}
	apply(", durable_ttl: 1s", client.AllowDelete())
	for err == nil {
		pass(100 * time.Millisecond)
		_, err = a.Durable(ctx, "default", "d")
	}
	check(t, "the unused durable", err, client.ErrNoSuchDurable)
	page, err := a.Events(ctx, admin.EventsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if events := fmt.Sprint(page.Events); !strings.Contains(events, "durable d of store default is deleted with 2 messages") {
		t.Errorf("no event has the deletion: %s", events)
	}
}
