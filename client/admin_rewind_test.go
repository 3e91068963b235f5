//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const rewindRealm = `realm: test
clusters:
  - name: main
    durability: async
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        retention: {time: 24h}
        durables: [{name: small, type: standard, message_limit: 2, discard: newest}]
        templates: [{name: few, type: standard, message_limit: 2}]
endpoints:
  - {name: orders, store: orders, templates: [few]}
`

// A cluster delivers a whole replay, although it exceeds the limit of the durable.
func TestReplayBeyondTheLimit(t *testing.T) {
	t.Parallel()
	for _, durable := range []string{"small", "created"} {
		t.Run(durable, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				c := connectDefined(t, rewindRealm)
				p, err := c.Publisher(ctx, "orders")
				check(err)
				for i := range 10 {
					_, err := p.Publish(ctx, &message.Message{Body: fmt.Append(nil, i)})
					check(err)
				}
				if durable == "small" {
					_, err = c.Admin().RewindDurable(ctx, "orders", durable, client.FromEarliest())
					check(err)
				}
				s, err := c.Subscribe(ctx, "orders", client.Durable(durable), client.FromEarliest())
				check(err)
				var d client.Delivery
				for i := range 10 {
					d, err = s.Receive(ctx)
					if check(err); string(d.Body()) != fmt.Sprint(i) {
						t.Fatalf("message %s arrives in place of %d", d.Body(), i)
					}
				}
				_, err = c.Admin().RewindDurable(ctx, "orders", durable, client.FromEarliest())
				check(err)
				if err := d.AckSync(ctx); !errors.Is(err, client.ErrEpochChanged) || !strings.Contains(err.Error(), "rewound") {
					t.Errorf("an acknowledgement from before the rewind: %v", err)
				}
			})
		})
	}
}
