//go:build integration

package integration

import (
	"context"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestForcedQuorum forms a cluster again from the one service that has its data, while
// another server is missing. The missing server returns later, and copies the data of the
// others. Its service had a new replica before, so it has a copy with a number that the group
// assigns once more in the next epoch.
func TestForcedQuorum(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.New(t, 3)
	f.StartAll()
	lost, missing := f.Auxiliary("s4"), f.Auxiliary("s5")
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1", lost.Name, missing.Name}}))
	f.Tolerate(fenced)
	ready := func(n *harness.Node) {
		harness.Await(t, 30*time.Second, n.Name+" to be ready", n.Readyz)
	}
	wipe := func(n *harness.Node) {
		n.Kill()
		n.Wipe()
		n.Start()
	}
	h := harness.NewHistory(t)
	publish := func(messages int) {
		p := h.Publish(f.Client(), "main", harness.Load{Rate: 1000, Size: 100, Limit: messages})
		if err := p.Wait(within(t, 30*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	publish(100)
	wipe(missing)
	ready(missing)
	publish(100)
	f.AwaitIdentical("main")
	missing.Kill()
	wipe(lost)
	admin := admin.New(f.Client())
	harness.Await(t, 30*time.Second, "the cluster to be formed again", func(ctx context.Context) error {
		_, err := admin.ForceQuorum(ctx, "main", []string{"main-3"}, true)
		return err
	})
	ready(lost)
	publish(300)
	missing.Start()
	ready(missing)
	f.AwaitPending("main", harness.Standard, 500)
	f.AwaitIdentical("main")
}
