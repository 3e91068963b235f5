//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// A subscriber acknowledges at once. The burst passes, although it is larger than the store.
func TestBurstPassesASmallStore(t *testing.T) {
	for _, limit := range []string{"message_limit: 300", "message_limit: 1", "byte_limit: 8KiB"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				n := open(t, single(t))
				n.apply("realm: test\nclusters: [{name: main, stores: [{name: q, endpoint: true, " + limit + ", durables: [{name: w, type: shared}]}]}]")
				c := must(n.connectTo(n.ClientAddr()))
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				defer func() { _ = c.Close(ctx) }()
				p, s := must(c.Publisher(ctx, "q")), must(c.Subscribe(ctx, "q", client.Durable("w")))
				go func() { _ = s.Consume(ctx, func(context.Context, client.Delivery) error { return nil }) }()
				for i := range 700 {
					size := 20
					if i%100 == 99 {
						size = 7000 // it fits only alone
					}
					p.PublishAsync(ctx, &message.Message{Body: make([]byte, size)})
				}
				if err := p.Flush(ctx); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// The publisher has connected before the store got its limit. Each message keeps its id, its place and its delay.
func TestBurstPassesALoweredLimit(t *testing.T) {
	for _, limit := range []string{"message_limit: 30", "byte_limit: 2KiB"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				const document = "realm: test\nclusters: [{name: main, stores: [{name: q, endpoint: true, %s, durables: [{name: w, type: shared}]}]}]"
				n := open(t, single(t))
				n.apply(fmt.Sprintf(document, "message_limit: 100000"))
				c := must(n.connectTo(n.ClientAddr()))
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				defer func() { _ = c.Close(ctx) }()
				p, s := must(c.Publisher(ctx, "q")), must(c.Subscribe(ctx, "q", client.Durable("w")))
				n.apply(fmt.Sprintf(document, limit))
				const count, delayed = 500, 333
				var futures []client.Future
				for i := range count {
					m := &message.Message{Body: fmt.Appendf(nil, "%20d", i+1)}
					if i+1 == delayed {
						m.DeliverAfter = 2 * time.Minute
					}
					futures = append(futures, p.PublishAsync(ctx, m))
				}
				for i := range count {
					d := must(s.Receive(ctx))
					if err := d.Ack(); err != nil {
						t.Fatal(err)
					}
					if string(must(d.Message()).Body) != fmt.Sprintf("%20d", uint64(d.ID())) || (d.ID() == delayed) != (i == count-1) {
						t.Fatalf("delivery %d has the id %v and the body %s", i+1, d.ID(), must(d.Message()).Body)
					}
				}
				for i, f := range futures {
					if r := must(f.Wait(ctx)); r.ID != message.ID(i+1) {
						t.Fatalf("message %d has the id %v", i+1, r.ID)
					}
				}
			})
		})
	}
}

// A message waits for room for so long that the store would forget a repeat under its key.
func TestKeyedMessageEndsWithItsKey(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const document = "realm: test\nclusters: [{name: main, stores: [{name: q, endpoint: true, message_limit: %d, durables: [{name: w, type: shared}]}]}]"
		n := open(t, single(t))
		n.apply(fmt.Sprintf(document, 1))
		c := must(n.connectTo(n.ClientAddr()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		defer func() { _ = c.Close(ctx) }()
		p := must(c.Publisher(ctx, "q"))
		must(p.Publish(ctx, &message.Message{Body: []byte("first")}))
		began := time.Now()
		_, err := p.PublishOnce(ctx, "key", &message.Message{Body: []byte("late")})
		if !errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrOutcomeUnknown) || time.Since(began) >= client.PublishKeyWindow {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		n.apply(fmt.Sprintf(document, 9))
		if r := must(p.Publish(ctx, &message.Message{Body: []byte("next")})); r.ID != 2 {
			t.Errorf("the next message has the id %v", r.ID)
		}
	})
}
