//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// TestOnEvent makes a cluster read-only, suspends it, kills its leader and then its majority. A
// client that does nothing must hear of each of them once.
func TestOnEvent(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOnEvent)
}

func testOnEvent(t *testing.T) {
	servers := startServers(t, 3)
	events, option := listen()
	c := servers.Connect(t, option)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	first, err := c.Subscribe(ctx, "default")
	if err != nil {
		t.Fatal(err)
	}
	p, err := c.Publisher(ctx, "default", client.WithRetry(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	other := servers.Connect(t)
	admin := admin.New(other)

	if _, err := other.Subscribe(ctx, "default"); err != nil {
		t.Fatal(err)
	}
	if e := events.want(t, client.EventForceClose, client.ReasonCollision); e.Durable != "default" || e.Store != "default" || e.Endpoint != "default" {
		t.Errorf("%+v", e)
	}
	if _, err := first.Receive(ctx); !errors.Is(err, client.ErrForceClosed) {
		t.Errorf("the subscription ended with %v", err)
	}

	for _, on := range []bool{true, false} {
		if _, err := admin.SetReadOnly(ctx, "main", "default", on); err != nil {
			t.Fatal(err)
		}
		name := map[bool]string{true: client.EventReadOnly, false: client.EventReadWrite}[on]
		if e := events.want(t, name, ""); e.Endpoint != "default" || e.Store != "default" || e.Cluster != "main" {
			t.Errorf("%+v", e)
		}
	}
	if _, err := admin.SuspendCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	events.want(t, client.EventSuspended, "")
	events.wantSilence(t)
	if err := admin.ResumeCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	events.want(t, client.EventResumed, "")

	killed := servers.Leader()
	servers.Kill(killed)
	for {
		if e := events.want(t, client.EventLeaderChanged, ""); e.Server != killed {
			break
		}
	}
	next := servers.Leader()
	servers.Kill(next)
	events.want(t, client.EventUnavailable, client.ReasonUnavailable)
	for i := range 3 {
		p.PublishAsync(ctx, &message.Message{Body: fmt.Append(nil, i)})
	}
	if e := events.want(t, client.EventSendLoss, ""); e.Lost != 3 || e.Endpoint != "default" {
		t.Errorf("%+v", e)
	}
	servers.Restart(killed)
	servers.Restart(next)
	events.want(t, client.EventAvailable, client.ReasonAvailable)
}

const volatileRealm = `
realm: test
clusters:
  - name: volatile
    durability: memory
    services: [{name: volatile-1, server: s1}]
    stores:
      - {name: ticks, publisher_mode: noconfirm, message_limit: 10, durables: [{name: all, type: shared}]}
endpoints:
  - {name: ticks, store: ticks, default_durable: all}
`

// TestOnEventDataLoss publishes without confirmations to a store that is full, and then kills the
// only server, which has everything in memory.
func TestOnEventDataLoss(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOnEventDataLoss)
}

func testOnEventDataLoss(t *testing.T) {
	servers := startServers(t, 1, perduretest.Realm(volatileRealm))
	events, option := listen()
	c := servers.Connect(t, option)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, err := c.Publisher(ctx, "ticks")
	if err != nil {
		t.Fatal(err)
	}
	ten := make([]*message.Message, 10)
	for i := range ten {
		ten[i] = &message.Message{Body: []byte("tick")}
	}
	for range 2 {
		if _, err := p.PublishBatch(ctx, ten); err != nil {
			t.Fatal(err)
		}
	}
	if e := events.want(t, client.EventDataLoss, client.ReasonDiscard); e.Lost != 10 || e.Endpoint != "ticks" || e.Store != "ticks" {
		t.Errorf("the second batch does not fit: %+v", e)
	}
	events.wantSilence(t)
	servers.Kill("s1")
	servers.Restart("s1")
	events.want(t, client.EventAvailable, client.ReasonAvailableAfterDataLoss)
}
