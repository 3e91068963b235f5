//go:build integration

package integration

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestRegionsBehindOneServer has clients in a region whose only server they reach. It kills
// that server, and then the leader, which is in another region. No confirmed message may be
// lost, and all clients continue.
func TestRegionsBehindOneServer(t *testing.T) {
	testtier.Long(t)
	f := harness.NewInRegions(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	near := followers(f, "main")[0]
	for _, n := range f.Nodes {
		if _, err := near.Region.Dial(within(t, 10*time.Second), "tcp", n.Client); (err == nil) != (n == near) {
			t.Fatalf("from the region of %s to the clients' address of %s: %v", near.Name, n.Name, err)
		}
	}
	h := harness.NewHistory(t)
	h.Subscribe(f.Client(near.Region.Here()), "main")
	h.Subscribe(f.Client(near.Region.Here()), "main", client.SubscriberName(harness.Worker))
	h.Publish(f.Client(near.Region.Here()), "main", harness.Load{Rate: 1000, Size: 200})
	h.AwaitProgress(30 * time.Second)
	near.Kill()
	near.Start()
	near.Ready()
	h.AwaitProgress(30 * time.Second)
	leader := f.Leader("main")
	leader.Kill()
	if leader == near { // the leadership has moved meanwhile
		near.Start()
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
}

// TestWindowInRegions lets a window begin and end while the servers are in three regions, and the
// leader is killed at both moments.
func TestWindowInRegions(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.NewInRegions(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "sync"}))
	switchWithoutLeader(t, f)
}
