//go:build integration

package monitoring

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/metrics"
)

func TestMetricsCountWhatHappens(t *testing.T) {
	t.Parallel()
	s := openShop(t, harness.New(t, 3), definition)
	s.publish("orders", 30)
	s.expect(map[string]float64{
		`store_published_messages_total store="orders"`: 30, `store_messages store="orders"`: 30, `durable_backlog_messages durable="billing"`: 30,
		`cluster_publish_seconds_count`: 30, `cluster_is_leader cluster="main"`: 1, `cluster_is_leader cluster="_realm"`: 1,
		`cluster_lag_entries`: 0, `peer_up`: 6, `server_ready`: 3, `store_limit_messages`: 10,
	})
	s.expectSome(`durable_oldest_pending_seconds durable="billing"`, `store_oldest_pending_seconds store="orders"`, `store_bytes`, `store_published_bytes_total`,
		`cluster_commit_seconds_sum`, `cluster_apply_seconds_sum`, `cluster_proposals_total`, `log_fsync_seconds_sum`, `client_connections`, `client_streams`)

	sub := s.subscribe()
	s.expect(map[string]float64{`durable_unacked_messages durable="billing"`: 10, `store_subscribers store="orders"`: 1, `store_credit_messages`: 0})
	s.must(s.receive(sub).Nack())
	s.must(s.receive(sub).Reject("burnt"))
	for range 29 {
		s.must(s.receive(sub).AckSync(s.ctx))
	}
	for _, of := range []string{"store", "durable"} {
		s.expect(map[string]float64{
			of + `_delivered_messages_total`: 31, of + `_redelivered_messages_total`: 1, of + `_acknowledged_messages_total`: 29,
			of + `_dead_letters_total`: 1, of + `_backlog_messages`: 0, of + `_oldest_pending_seconds`: 0, of + `_unacked_messages`: 0,
		})
	}
	s.expectSome(`store_credit_messages`)

	s.publish("brief", 3)
	s.publish("small", 10)
	if err := s.offer("small"); !errors.Is(err, client.ErrStoreFull) {
		t.Fatalf("publishing to a full store: %v", err)
	}
	s.expect(map[string]float64{
		`durable_expired_messages_total durable="hasty"`: 3, `store_discarded_messages_total`: 2, `store_backlog_messages store="brief"`: 1,
		`publish_refusals_total reason="STORE_FULL"`: 1, `store_evicted_messages_total store="brief"`: 1, `store_spare_messages`: 1,
	})
	s.expectSome(`store_spare_bytes store="brief"`)

	// The next leader must not count again what the first one has counted.
	first := s.Leader("main")
	next := s.Other(first)
	_, err := admin.New(s.client).LeadCluster(s.ctx, "main", "main-"+next.Name[1:])
	s.must(err)
	s.publish("orders", 5)
	s.expect(map[string]float64{`store_published_messages_total store="orders"`: 35, `store_acknowledged_messages_total`: 29, `store_backlog_messages store="orders"`: 5})

	first.Kill()
	s.publish("orders", 5)
	s.expect(map[string]float64{`peer_up`: 2})
	s.expectSome(`cluster_lag_entries member="main-`+first.Name[1:], `cluster_lag_bytes`)
}

func TestStatsGiveRates(t *testing.T) {
	t.Parallel()
	s := openShop(t, harness.New(t, 3), definition)
	s.publish("orders", 1)
	ask := func(earlier *client.Stats) (stats *client.Stats) {
		t.Helper()
		harness.Await(t, patience, "the statistics of a leader", func(ctx context.Context) (err error) {
			stats, err = s.client.Admin().Stats(ctx, client.StatsRequest{Store: "orders", Durables: 10, Earlier: earlier})
			if err == nil && stats.Clusters[0].Leader == "" {
				err = errors.New("no leader")
			}
			return err
		})
		return stats
	}
	before := ask(nil)
	s.publish("orders", 20)
	after := ask(before)
	c := after.Clusters[0]
	if len(c.Stores) != 1 || len(c.Services) != 3 || c.Stores[0].Pending != 21 || c.Stores[0].Durables[0].Pending != 21 {
		t.Fatalf("statistics of the store orders: %+v", c)
	}
	if rates := c.Stores[0].Rates; c.Origin == before.Clusters[0].Origin {
		if want := 20 / (c.Stamp - before.Clusters[0].Stamp).Seconds(); rates == nil || rates.Published != want {
			t.Errorf("rates %+v, want %v messages a second", rates, want)
		}
	}
	s.AwaitIdentical("main")
	s.Node(c.Leader).Kill()
	if c := ask(after).Clusters[0]; c.Stores[0].Rates != nil || c.Stores[0].Pending != 21 {
		t.Errorf("after a failover, the counters are not comparable, and the backlog stays: %+v", c.Stores[0])
	}
	for _, lag := range ask(nil).Clusters[0].Services {
		if lag.Entries >= 20 {
			t.Errorf("%s lacks %d entries; the new leader counts those before its election", lag.Name, lag.Entries)
		}
	}
	if _, err := s.client.Admin().Stats(s.ctx, client.StatsRequest{Store: "ordres"}); !errors.Is(err, client.ErrNoSuchStore) {
		t.Errorf("statistics of a missing store: %v", err)
	}
}

func TestSeriesStayBounded(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const durables, stores, workers = 10_000, metrics.MaxStores + 20, 50
	var b strings.Builder
	b.WriteString("realm: crowd\nclusters:\n  - name: main\n    durability: memory\n    services: [{name: main-1, server: s1}]\n    stores:\n")
	b.WriteString("      - {name: orders, dynamic_durable_limit: 20000, durables: [{name: billing, type: shared}]}\n")
	for i := range stores - 1 {
		fmt.Fprintf(&b, "      - {name: store-%d}\n", i)
	}
	fmt.Fprintf(&b, "endpoints:\n  - {name: orders, store: orders, templates: [ftl.standard.template]}\n  - {name: last, store: store-%d}\n", stores-2)
	s := openShop(t, harness.New(t, 1), b.String())
	s.publish("last", 2)
	create := func(from, to int) map[string]float64 {
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				for i := from + w; i < to; i += workers {
					if _, err := s.client.Admin().EnsureDurable(s.ctx, "orders", fmt.Sprint("d", i)); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		s.expect(map[string]float64{`store_durables`: float64(to + 1)})
		series, err := scrape(s.ctx, s.Nodes[0])
		s.must(err)
		return series
	}
	few := create(0, metrics.MaxDurables)
	s.publish("orders", 1)
	many := create(metrics.MaxDurables, durables-1)
	for key := range many {
		if _, ok := few[key]; !ok {
			t.Fatalf("10,000 durables have added the series %s", key)
		}
	}
	t.Logf("%d series", len(many))
	s.publish("orders", 1)
	s.expect(map[string]float64{
		`store_unlisted_durables`: durables - metrics.MaxDurables, `store_backlog_messages`: durables + metrics.MaxDurables + 1,
		`durable_backlog_messages durable="billing"`: 2, `store_published_messages_total store="_other"`: 2,
	})

	// Statistics list the busiest durables, however young they are.
	_, err := admin.New(s.client).PurgeStore(s.ctx, "orders", 0)
	s.must(err)
	_, err = s.client.Admin().EnsureDurable(s.ctx, "orders", "youngest")
	s.must(err)
	s.publish("orders", 3)
	sub, err := s.client.Subscribe(s.ctx, "orders", client.Durable("youngest"))
	s.must(err)
	for range 3 {
		s.receive(sub)
	}
	harness.Await(t, patience, "the busiest durable", func(ctx context.Context) error {
		if err := s.offer("orders"); err != nil {
			return err
		}
		stats, err := s.client.Admin().Stats(ctx, client.StatsRequest{Store: "orders", Durables: 5})
		if err != nil {
			return err
		}
		if st := stats.Clusters[0].Stores; len(st) != 1 || len(st[0].Durables) != 5 || st[0].Durables[0].Name != "youngest" || st[0].DurableCount != durables+1 {
			return fmt.Errorf("the stores are %+v", st)
		}
		return nil
	})
}
