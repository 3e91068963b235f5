//go:build integration

package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// Each sync is far shorter than the election timeout, so only the comparison of the disks can move the leader.
func TestLeaderLeavesASlowDisk(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f, _ := harness.NewDisturbed(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", ElectionTimeout: 3 * time.Second}))
	h, c := harness.NewHistory(t), f.Client()
	h.Subscribe(c, "main")
	h.Subscribe(c, "main", client.SubscriberName(harness.Worker))
	p := h.Publish(c, "main", harness.Load{Rate: 100, Size: 100})
	slow := f.Leader("main")
	awaitProblem := func(want bool) {
		t.Helper()
		harness.Await(t, 2*time.Minute, "another leader, and the status of the disk", func(ctx context.Context) error {
			s, err := c.Admin().Status(ctx)
			if err != nil {
				return err
			}
			named := harness.HasProblem(s, "the disk of server "+slow.Name+" is much slower") == nil
			if named != want || s.Clusters[0].Leader == slow.Name {
				return fmt.Errorf("%s leads, and the problems are %q", s.Clusters[0].Leader, s.Problems)
			}
			return nil
		})
	}
	slow.SlowDisk(true)
	awaitProblem(true)
	slow.SlowDisk(false)
	awaitProblem(false)
	h.Finish()
	if p.Failed() != 0 {
		t.Errorf("%d publishes have failed", p.Failed())
	}
}
