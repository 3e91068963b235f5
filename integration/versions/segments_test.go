//go:build versions

package versions

import (
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

// TestKilledWithLongLogs kills all servers when their logs have several segments, with
// pending messages in each, and starts the other version. Then it goes the other way.
func TestKilledWithLongLogs(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	startAtLevel0(f)
	f.Apply(harness.Definition(harness.Cluster{Name: "safe", Durability: "sync"}, harness.Cluster{Name: "quick", Durability: "async"}))
	clusters := []string{"safe", "quick"}
	h := harness.NewHistory(t)
	for _, next := range []string{programOf("0.1.0"), *newProgram} {
		var publishers []*harness.Publishing
		for _, cluster := range clusters {
			publishers = append(publishers, h.Publish(f.Client(), cluster, harness.Load{Size: 16 << 10, Limit: 2500}))
		}
		for _, p := range publishers {
			if err := p.Wait(within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
		}
		var wg sync.WaitGroup
		for _, n := range f.Nodes {
			wg.Go(n.Kill)
		}
		wg.Wait()
		for _, n := range f.Nodes {
			n.Program = next
		}
		f.StartAll()
	}
	for _, cluster := range clusters {
		h.Subscribe(f.Client(), cluster)
		h.Subscribe(f.Client(), cluster, client.SubscriberName(harness.Worker))
	}
	h.Finish()
	for _, cluster := range clusters {
		f.AwaitPending(cluster, harness.Standard, 0)
		f.AwaitPending(cluster, harness.Shared, 0)
		f.AwaitIdentical(cluster)
	}
}
