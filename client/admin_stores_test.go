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
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

func published(ctx context.Context, t *testing.T, c *client.Client, endpoint string, n int) {
	t.Helper()
	p, err := c.Publisher(ctx, endpoint)
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if _, err := p.Publish(ctx, &message.Message{Body: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestManaging(t *testing.T) {
	t.Parallel()
	// Each part has three servers, and two clients.
	run := func(name string, part func(ctx context.Context, t *testing.T, c, other *client.Client)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				servers := startServers(t, 3)
				part(txContext(t), t, servers.Connect(t, client.WithName("worker")), servers.Connect(t, client.WithName("other")))
			})
		})
	}

	run("endpoints", func(ctx context.Context, t *testing.T, c, other *client.Client) {
		a := admin.New(c)
		before, err := a.GetRealm(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		const many = 20
		var wg sync.WaitGroup
		for i := range many {
			wg.Go(func() {
				e := client.Endpoint{Name: fmt.Sprintf("e%d", i%(many-1)), Cluster: "main"}
				if _, err := []*client.Client{c, other}[i%2].Admin().EnsureEndpoint(ctx, e); err != nil {
					t.Errorf("%s: %v", e.Name, err)
				}
			})
		}
		wg.Wait()
		after, err := a.GetRealm(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		if made := after.Revision - before.Revision; made > many/2 {
			t.Errorf("%d endpoints took %d revisions", many-1, made)
		}
		if created, err := a.EnsureEndpoint(ctx, client.Endpoint{Name: "e1", Store: "e1"}); created || err != nil {
			t.Errorf("an endpoint that exists: %v, %v", created, err)
		}
		if _, err := a.EnsureEndpoint(ctx, client.Endpoint{Name: "log", Cluster: "main", Definition: "retention: {time: 1h}"}); err != nil {
			t.Error(err)
		}
		if _, err := a.EnsureDurable(ctx, "log", "d", client.FromEarliest()); err != nil {
			t.Errorf("the new store has no retention: %v", err)
		}
		_, err = a.EnsureEndpoint(ctx, client.Endpoint{Name: "e1", Store: "e2"})
		check(t, "an endpoint with another store", err, client.ErrInvalidArgument)
		_, err = a.EnsureEndpoint(ctx, client.Endpoint{Name: "bad", Store: "e2", Templates: []string{"none"}})
		check(t, "an endpoint with an unknown template", err, client.ErrRealmInvalid)
		if _, err = a.PlanRealm(ctx, []byte("nonsense: 1"), ""); !errors.Is(err, client.ErrRealmInvalid) || strings.Contains(err.Error(), "earlier version") {
			t.Errorf("a server of this version refuses a definition with %v", err)
		}
		stores, err := a.Stores(ctx)
		if err != nil || len(stores) != many+3 { // with the built-in one
			t.Errorf("%d stores, %v", len(stores), err)
		}
	})

	run("durables", func(ctx context.Context, t *testing.T, c, other *client.Client) {
		a := admin.New(c)
		_, err := c.Subscribe(ctx, "default", client.Durable("d"), client.MustExist())
		check(t, "subscribe to no durable", err, client.ErrNoSuchDurable)
		for i := range 3 {
			if created, err := a.EnsureDurable(ctx, "default", "d", client.Shared()); err != nil || created != (i == 0) {
				t.Errorf("created: %v, %v", created, err)
			}
		}
		_, err = a.EnsureDurable(ctx, "default", "d")
		check(t, "create a standard durable", err, client.ErrKindMismatch)
		_, err = a.EnsureDurable(ctx, "default", "d", client.Shared(), client.Match(`{"a":1}`))
		check(t, "create a durable with a matcher", err, client.ErrMatcherMismatch)

		published(ctx, t, c, "default", 5)
		if err := a.PauseDurable(ctx, "default", "d"); err != nil {
			t.Fatal(err)
		}
		s, err := c.Subscribe(ctx, "default", client.Durable("d"), client.MustExist())
		if err != nil {
			t.Fatal(err)
		}
		if n, err := a.PurgeDurable(ctx, "default", "d", 2); n != 2 || err != nil {
			t.Errorf("%d messages purged, %v", n, err)
		}
		d, err := a.Durable(ctx, "default", "d")
		if err != nil {
			t.Fatal(err)
		}
		if !d.Paused || !d.Dynamic || d.Pending != 3 || d.Unacked != 0 || d.Subscribers != 1 || d.Dropped.Purged != 2 || d.Bytes == 0 || len(d.Subscribed) != 1 || d.Subscribed[0].Name != "worker" {
			t.Errorf("paused: %+v", d)
		}
		if err := a.ResumeDurable(ctx, "default", "d"); err != nil {
			t.Fatal(err)
		}
		if m, err := s.Receive(ctx); err != nil || string(m.Body()) != "2" {
			t.Errorf("after the pause: %q, %v", m.Body(), err)
		}

		// Another subscriber prevents Unsubscribe, and nothing has happened then.
		also, err := other.Subscribe(ctx, "default", client.Durable("d"))
		if err != nil {
			t.Fatal(err)
		}
		check(t, "unsubscribe beside another", s.Unsubscribe(ctx), client.ErrAlreadySubscribed)
		check(t, "the subscription", s.Err(), nil)
		if err := also.Close(ctx); err != nil {
			t.Fatal(err)
		}
		if err := s.Unsubscribe(ctx); err != nil {
			t.Error(err)
		}
		check(t, "the subscription", s.Err(), client.ErrClosed)
		_, err = a.Durable(ctx, "default", "d")
		check(t, "the durable", err, client.ErrNoSuchDurable)
	})

	run("clients", func(ctx context.Context, t *testing.T, c, other *client.Client) {
		a := admin.New(c)
		s, err := c.Subscribe(ctx, "default", client.Durable("gone"))
		if err != nil {
			t.Fatal(err)
		}
		published(ctx, t, other, "default", 1)
		if _, err := s.Receive(ctx); err != nil {
			t.Fatal(err)
		}
		list, err := a.Clients(ctx)
		for err == nil && len(list) > 1 { // the server ends the stream of a closed publisher a moment later
			list, err = a.Clients(ctx)
		}
		if err != nil || len(list) != 1 || list[0].Name != "worker" || list[0].Unacked != 1 || len(list[0].Streams) != 1 || list[0].Streams[0].Durable != "gone" {
			t.Fatalf("clients %+v, %v", list, err)
		}
		if n, err := a.DisconnectClient(ctx, list[0].ID, 0); n != 1 || err != nil {
			t.Errorf("%d streams ended, %v", n, err)
		}
		if _, err := s.Receive(ctx); err != nil { // again, because it was not acknowledged
			t.Error(err)
		}
		p, err := other.Publisher(ctx, "default")
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the publisher continues, too
			if _, err := p.Publish(ctx, &message.Message{}); err != nil {
				t.Error(err)
			}
			if n, err := a.DisconnectClient(ctx, "other", 0); n != 1 || err != nil {
				t.Errorf("%d streams ended, %v", n, err)
			}
		}
		if n, err := a.DisconnectClient(ctx, "worker", time.Hour); n != 1 || err != nil {
			t.Errorf("%d streams ended, %v", n, err)
		}
		_, err = c.Subscribe(ctx, "default", client.Durable("gone"), client.WithRetry(client.RetryNever))
		check(t, "subscribe while kept out", err, client.ErrDisconnected)

		// The durable is deleted meanwhile. The subscription does not create it again.
		if err := a.DeleteDurable(ctx, "default", "gone"); err != nil {
			t.Error(err)
		}
		if _, err := a.DisconnectClient(ctx, "worker", 0); err != nil {
			t.Error(err)
		}
		for err = nil; err == nil; { // it has prefetched messages until it learns that its stream has ended
			_, err = s.Receive(ctx)
		}
		check(t, "the subscription of a deleted durable", err, client.ErrDurableDeleted)
		for d, err := range a.Durables(ctx, "default", "g") {
			t.Errorf("there is still durable %s, %v", d.Name, err)
		}
	})

	// Durables follow their template. One that expires says when.
	run("template", func(ctx context.Context, t *testing.T, c, _ *client.Client) {
		a := admin.New(c)
		must[bool](t)(a.EnsureEndpoint(ctx, client.Endpoint{Name: "e2", Cluster: "main"}))
		r, err := a.GetRealm(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, prefetch := range []uint64{7, 9} {
			text := strings.Replace(string(r.Document), "{name: e2, maps: independent", fmt.Sprintf("{name: e2, templates: [{name: t, type: shared, prefetch: %d}]", prefetch), 1)
			text = strings.Replace(text, "store: e2, templates: [ftl.standard.template, ftl.shared.template]", "store: e2, templates: [ftl.pubsub.template, t]", 1)
			if _, err := a.ApplyRealm(ctx, []byte(text), "template"); err != nil {
				t.Fatal(err)
			}
			if _, err := a.EnsureDurable(ctx, "e2", "d", client.Shared()); err != nil {
				t.Fatal(err)
			}
			if d, err := a.Durable(ctx, "e2", "d"); err != nil || d.Prefetch != prefetch || d.TTL != 0 || d.Template != "t" {
				t.Errorf("with prefetch %d: %+v, %v", prefetch, d, err)
			}
		}
		if _, err := a.EnsureDurable(ctx, "e2", "brief"); err != nil {
			t.Fatal(err)
		}
		if d, err := a.Durable(ctx, "e2", "brief"); err != nil || d.TTL != time.Minute || d.Expires == 0 || d.Expires > time.Minute {
			t.Errorf("%+v, %v", d, err)
		}
	})

	run("static", func(ctx context.Context, t *testing.T, c, _ *client.Client) {
		a := admin.New(c)
		must[bool](t)(a.EnsureEndpoint(ctx, client.Endpoint{Name: "e1", Cluster: "main"}))
		r, err := a.GetRealm(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Replace(string(r.Document), "{name: e1, maps: independent", "{name: e1, durables: [{name: fixed, type: standard}]", 1)
		if _, err := a.ApplyRealm(ctx, []byte(text), "fixed"); err != nil {
			t.Fatal(err)
		}
		published(ctx, t, c, "e1", 2)
		check(t, "delete", a.DeleteDurable(ctx, "e1", "fixed"), client.ErrInvalidArgument)
		s, err := c.Subscribe(ctx, "e1", client.Durable("fixed"))
		if err != nil {
			t.Fatal(err)
		}
		check(t, "unsubscribe", s.Unsubscribe(ctx), client.ErrInvalidArgument)
		if n, err := a.PurgeStore(ctx, "e1", 0); n != 2 || err != nil {
			t.Errorf("%d messages purged, %v", n, err)
		}
	})
}
