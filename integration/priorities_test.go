//go:build integration

package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const priorityRealm = `realm: shop
clusters:
  - name: main
    stores:
      - name: jobs
        endpoint: true
        durables:
          - {name: high, type: shared, prefetch: 1, matcher: '{"priority": "high"}'}
          - {name: rest, type: shared, matcher: '{"priority": {"not": "high"}}'}
`

// BenchmarkUrgent measures the time from the publishing of an urgent message to the start of its handler. Four
// workers need 10 ms for a message, and 100,000 others wait. The workers share one client, or each has its own.
func BenchmarkUrgent(b *testing.B) {
	const workers, backlog, work = 4, 100_000, 10 * time.Millisecond
	for _, clients := range []int{1, workers} {
		b.Run(fmt.Sprint("clients=", clients), func(b *testing.B) {
			check := func(err error) {
				if b.Helper(); err != nil {
					b.Fatal(err)
				}
			}
			f := harness.Start(b, 3, priorityRealm)
			ctx, stop := context.WithCancel(b.Context())
			var working sync.WaitGroup
			defer working.Wait()
			defer stop()
			p, err := f.Client().Publisher(ctx, "jobs")
			check(err)
			for range backlog {
				p.PublishAsync(ctx, &message.Message{Body: make([]byte, 128)})
			}
			check(p.Flush(ctx))

			begun := make(chan time.Time, 1)
			handle := func(_ context.Context, d client.Delivery) error {
				if d.Durable() == "high" && d.DeliveryCount() == 0 {
					begun <- time.Now()
				}
				harness.Pause(work)
				return nil
			}
			for range clients {
				c := f.Client()
				high, err := c.Subscribe(ctx, "jobs", client.Durable("high"))
				check(err)
				rest, err := c.Subscribe(ctx, "jobs", client.Durable("rest"))
				check(err)
				working.Go(func() { _ = client.Merge(high, rest).Consume(ctx, handle, client.Workers(workers/clients)) }) // it ends with ctx
			}

			var times []time.Duration
			for b.Loop() {
				harness.Pause(2*work + rand.N(work))
				published := time.Now()
				_, err := p.Publish(ctx, new(message.Message).SetString("priority", "high"))
				check(err)
				times = append(times, (<-begun).Sub(published))
			}
			slices.Sort(times)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(times[len(times)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(times[len(times)*99/100].Seconds()*1000, "p99-ms")
			b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms")
		})
	}
}
