//go:build integration

package durables

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const replayRealm = `
realm: replay
clusters:
  - name: main
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - {name: kept, retention: {time: 1h}}
      - {name: plain}
endpoints:
  - {name: kept, store: kept, templates: [ftl.standard.template, ftl.shared.template]}
  - {name: plain, store: plain, template: ftl.standard.template}
`

// A new durable begins where its subscriber says, with the messages that the store retains. The
// order stays that of the store, also while others publish and when the leader is killed.
//
//lint:ignore house integration tests keep real sockets and real stalls
func TestReplay(t *testing.T) {
	cluster := perduretest.StartCluster(t, 3, perduretest.Realm(replayRealm))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := cluster.Connect(t)
	p, err := c.Publisher(ctx, "kept")
	if err != nil {
		t.Fatal(err)
	}
	const n = 500
	var middle client.Receipt
	publish := func(from, to int) {
		for i := from; i < to; i++ {
			m := (&message.Message{Body: fmt.Appendf(nil, "%d", i)}).SetInt("odd", int64(i%2))
			r, err := p.Publish(ctx, m)
			if err != nil {
				t.Fatal(err)
			}
			if i == n/2 {
				middle = r
			}
		}
	}
	publish(0, n)
	read := func(name string, want []int, opts ...client.SubscribeOption) {
		t.Helper()
		s, err := c.Subscribe(ctx, "kept", append(opts, client.Durable(name))...)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close(ctx)
		for _, i := range want {
			d, err := s.Receive(ctx)
			if err != nil {
				t.Fatalf("%s, waiting for %d: %v", name, i, err)
			}
			if got := string(d.Body()); got != fmt.Sprint(i) {
				t.Fatalf("%s got %s, want %d", name, got, i)
			}
			if err := d.Ack(); err != nil {
				t.Fatal(err)
			}
		}
	}
	numbers := func(from, to, step int) (list []int) {
		for i := from; i < to; i += step {
			list = append(list, i)
		}
		return list
	}
	read("all", numbers(0, n, 1), client.FromEarliest())
	read("half", numbers(n/2, n, 1), client.FromID(middle.ID))
	cluster.Kill(cluster.Leader())
	read("odd", numbers(1, n, 2), client.FromEarliest(), client.Match(`{"odd":1}`))
	publish(n, n+10)
	read("odd", numbers(n+1, n+10, 2))
	read("all", numbers(n, n+10, 1), client.FromEarliest()) // it exists, and continues

	// A durable is rewound under its subscriber, which gets everything again from there on.
	s, err := c.Subscribe(ctx, "kept", client.Durable("half"))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(ctx)
	if _, err := c.Admin().RewindDurable(ctx, "kept", "half", client.FromID(middle.ID)); err != nil {
		t.Fatal(err)
	}
	for want := n / 2; want < n+10; {
		d, err := s.Receive(ctx)
		if err != nil {
			t.Fatal(err)
		}
		switch got := string(d.Body()); got {
		case fmt.Sprint(want):
			want++
		default:
			if want != n/2 { // before the rewind, the subscriber may have got the last ones
				t.Fatalf("got %s, want %d", got, want)
			}
		}
		if err := d.Ack(); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := c.Subscribe(ctx, "plain", client.Durable("none"), client.FromEarliest()); !errors.Is(err, client.ErrNoRetention) {
		t.Errorf("a store without retention: %v", err)
	}
}
