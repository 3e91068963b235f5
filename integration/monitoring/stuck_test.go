//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

const orderedDefinition = `realm: ordered
clusters:
  - name: main
    durability: memory
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, durables: [{name: billing, type: shared, key: customer, key_order: true}]}
endpoints:
  - {name: orders, store: orders}
`

// Many messages wait for the first one of a very long key. Another key is served, the metrics and the
// status report the stuck one, and the durable names it.
func TestStuckKeyIsNamed(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const waiting = 10_000
	s := openShop(t, harness.New(t, 1), orderedDefinition)
	key, name := strings.Repeat("a", 300), strings.Repeat("a", 64)+"..."
	var all []*message.Message
	for range 1 + waiting {
		all = append(all, new(message.Message).SetString("customer", key))
	}
	all = append(all, new(message.Message).SetString("customer", key+"b"))
	p, err := s.client.Publisher(s.ctx, "orders")
	s.must(err)
	for i := 0; i < len(all); i += 1000 {
		_, err = p.PublishBatch(s.ctx, all[i:min(i+1000, len(all))])
		s.must(err)
	}
	sub, err := s.client.Subscribe(s.ctx, "orders", client.Durable("billing"))
	s.must(err)
	first, other := s.receive(sub), s.receive(sub)
	if other.ID() != first.ID()+waiting+1 {
		t.Fatalf("%v is delivered beside %v", other.ID(), first.ID())
	}
	s.expect(map[string]float64{`durable_stuck_keys durable="billing"`: 1, `durable_keys_full`: 0})
	s.expectSome(`durable_stuck_key_seconds durable="billing"`)
	d, err := s.client.Admin().Durable(s.ctx, "orders", "billing")
	s.must(err)
	if k := d.StuckKeys; k != (client.StuckKeys{Count: 1, Key: name, FirstID: first.ID(), Waiting: waiting, Seconds: k.Seconds}) {
		t.Errorf("the durable reports %+v", k)
	}
	harness.Await(t, patience, "a warning", func(ctx context.Context) error {
		status, err := s.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		if c := status.Clusters[0]; !strings.Contains(fmt.Sprint(c.Warnings), "is stuck") || c.Stores[0].Durables[0].StuckKeys.FirstID != first.ID() {
			return fmt.Errorf("the status is %+v", c)
		}
		return nil
	})
	_, err = admin.New(s.client).PurgeStore(s.ctx, "orders", 0)
	s.must(err)
	s.expect(map[string]float64{`durable_stuck_keys`: 0})
}
