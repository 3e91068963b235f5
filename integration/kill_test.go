//go:build integration

package integration

import (
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// load starts two publishers to a store, a subscriber of its standard durable and two
// subscribers of its shared durable.
func load(f *harness.Fleet, h *harness.History, store string) {
	h.Subscribe(f.Client(), store)
	h.Subscribe(f.Client(), store, client.SubscriberName(harness.Worker))
	h.Subscribe(f.Client(), store, client.SubscriberName(harness.Worker))
	h.Publish(f.Client(), store, harness.Load{Rate: testtier.Size(1000, 2000), Size: 200})
	h.Publish(f.Client(), store, harness.Load{Rate: testtier.Size(25, 200), Size: 3000})
}

// TestKillAll ends all servers at once under load: it kills them twice, then stops
// them. No confirmed message may be lost, because sync and async confirm a message only
// after the operating system has it.
func TestKillAll(t *testing.T) {
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(
		harness.Cluster{Name: "safe", Durability: "sync"}, harness.Cluster{Name: "quick", Durability: "async"}))
	h := harness.NewHistory(t)
	load(f, h, "safe")
	load(f, h, "quick")
	for _, end := range []func(*harness.Node){(*harness.Node).Kill, (*harness.Node).Kill, (*harness.Node).Stop} {
		h.AwaitProgress(30 * time.Second)
		var wg sync.WaitGroup
		began := time.Now()
		for _, n := range f.Nodes {
			wg.Go(func() { end(n) })
		}
		wg.Wait()
		t.Logf("all ended within %v", time.Since(began))
		for _, n := range f.Nodes {
			n.Start()
		}
		for _, n := range f.Nodes {
			n.Ready()
		}
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	for _, store := range []string{"safe", "quick"} {
		f.AwaitPending(store, harness.Standard, 0)
		f.AwaitPending(store, harness.Shared, 0)
		f.AwaitIdentical(store)
	}
}
