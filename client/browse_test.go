//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// stored publishes n messages with bodies of a size. A durable keeps them.
func stored(t *testing.T, c *client.Client, n, size int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := c.Subscribe(ctx, "default", client.Durable("keeper"))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(ctx); err != nil {
		t.Fatal(err)
	}
	p, err := c.Publisher(ctx, "default")
	if err != nil {
		t.Fatal(err)
	}
	sent := make([]client.Future, n)
	for i := range sent {
		sent[i] = p.PublishAsync(ctx, &message.Message{Body: fmt.Appendf(nil, "%d %s", i, strings.Repeat("x", size))})
	}
	for _, f := range sent {
		if _, err := f.Wait(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
}

// The iteration continues at another server without gaps or repetitions, also when its server is
// killed again and again.
func TestBrowseContinuesAtAnotherServer(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testBrowseContinuesAtAnotherServer)
}

func testBrowseContinuesAtAnotherServer(t *testing.T) {
	servers := startServers(t, 3)
	c := servers.Connect(t)
	const messages = 4000
	stored(t, c, messages, 10_000) // far more than a connection holds
	next, killed := 0, ""
	for m, err := range c.Browse(t.Context(), "default", client.OfDurable("keeper")) {
		if err != nil {
			t.Fatal(err)
		}
		if n, _, _ := strings.Cut(string(m.Body()), " "); n != fmt.Sprint(next) || m.Stamp().IsZero() || m.Store() != "default" {
			t.Fatalf("message %v of store %q says %s, want %d", m.ID(), m.Store(), n, next)
		}
		if next++; next%1000 == 500 {
			if killed != "" {
				servers.Restart(killed)
			}
			killed = servers.Leader()
			servers.Kill(killed)
		}
	}
	if next != messages {
		t.Errorf("%d messages, want %d", next, messages)
	}
}

func TestBrowseOptions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testBrowseOptions)
}

func testBrowseOptions(t *testing.T) {
	c := startServers(t, 1).Connect(t)
	stored(t, c, 10, 1)
	read := func(opts ...client.BrowseOption) (ids []message.ID, err error) {
		for m, err := range c.Browse(t.Context(), "default", opts...) {
			if err != nil {
				return ids, err
			}
			ids = append(ids, m.ID())
		}
		return ids, nil
	}
	all, err := read()
	if err != nil || len(all) != 10 {
		t.Fatal(all, err)
	}
	for _, tc := range []struct {
		name string
		opts []client.BrowseOption
		want []message.ID
	}{
		{"a limit and an id", []client.BrowseOption{client.FromID(all[3]), client.Limit(4)}, all[3:7]},
		{"a limit above the end", []client.BrowseOption{client.Limit(11)}, all},
		{"the future", []client.BrowseOption{client.FromTime(time.Now().Add(time.Hour))}, nil},
		{"the past", []client.BrowseOption{client.FromTime(time.Time{}), client.Stale(time.Minute)}, all},
		{"the newest", []client.BrowseOption{client.NewestFirst(0), client.Limit(2)}, []message.ID{all[9], all[8]}},
		{"backwards between ids", []client.BrowseOption{client.NewestFirst(all[4]), client.FromID(all[2])}, []message.ID{all[4], all[3], all[2]}},
		{"backwards from beyond the end", []client.BrowseOption{client.NewestFirst(1 << 60), client.Limit(1)}, all[9:]},
		{"backwards without a match", []client.BrowseOption{client.NewestFirst(0), client.Matching(`{"a":1}`)}, nil},
		{"nothing matches", []client.BrowseOption{client.Matching(`{"a":1}`)}, nil},
	} {
		if got, err := read(tc.opts...); err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, %v, want %v", tc.name, got, err, tc.want)
		}
	}
	for _, tc := range []struct {
		opt  client.BrowseOption
		want error
	}{
		{client.OfDurable("none"), client.ErrNoSuchDurable},
		{client.Matching("{"), client.ErrInvalidMatcher},
		{client.Limit(-1), client.ErrInvalidArgument},
		{client.Stale(-1), client.ErrInvalidArgument},
	} {
		if _, err := read(tc.opt); !errors.Is(err, tc.want) {
			t.Errorf("%v, want %v", err, tc.want)
		}
	}
	// The reader may stop at any message, and its context may end.
	for range c.Browse(t.Context(), "default") {
		break
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range c.Browse(ctx, "default") {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want that the context was cancelled", err)
		}
	}
}
