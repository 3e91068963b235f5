//go:build integration

package integration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestForcedQuorumLosesItsSource forms a suspended cluster again from the one service that
// has its data, and destroys that service's server at once. Another server must have the
// saved state. The cluster must still be suspended.
func TestForcedQuorumLosesItsSource(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.New(t, 3)
	f.StartAll()
	source, others := f.Auxiliary("s4"), []*harness.Node{f.Auxiliary("s5"), f.Auxiliary("s6")}
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s4", "s5", "s6"}}))
	f.Tolerate(fenced)
	h := harness.NewHistory(t)
	p := h.Publish(f.Client(), "main", harness.Load{Rate: 1000, Size: 100, Limit: 300})
	if err := p.Wait(within(t, 30*time.Second)); err != nil {
		t.Fatal(err)
	}
	admin := admin.New(f.Client())
	if _, err := admin.SuspendCluster(within(t, 30*time.Second), "main"); err != nil {
		t.Fatal(err)
	}
	f.AwaitIdentical("main")
	for _, n := range others {
		n.Kill()
	}
	for _, n := range others {
		n.Wipe()
		n.Start()
	}
	harness.Await(t, time.Minute, "the cluster to be formed again", func(ctx context.Context) error {
		_, err := admin.ForceQuorum(ctx, "main", nil, true)
		return err
	})
	source.Kill()
	source.Wipe()
	source.Start()
	harness.Await(t, time.Minute, "the cluster to have its state", func(ctx context.Context) error {
		s, err := f.Status(ctx)
		if err != nil {
			return err
		}
		c, err := harness.ClusterIn(s, "main")
		if err == nil && (len(c.Stores) == 0 || c.Stores[0].Messages != 300) {
			err = errors.New("its messages are not there")
		}
		if err == nil && (c.Epoch != 1 || !c.Suspended) {
			t.Errorf("it is in epoch %d, and suspended is %v", c.Epoch, c.Suspended)
		}
		return err
	})
	if err := admin.ResumeCluster(within(t, time.Minute), "main"); err != nil {
		t.Fatal(err)
	}
	for _, n := range f.Nodes {
		harness.Await(t, time.Minute, n.Name+" to be ready", n.Readyz)
	}
	f.AwaitPending("main", harness.Standard, 300)
	f.AwaitIdentical("main")

	old := f.Cluster("main").OldStates
	if len(old) == 0 || old[0].Messages != 300 || old[0].SetAside {
		t.Errorf("the file with which the epoch began is listed as %+v", old)
	}
	for _, o := range old {
		if err := admin.DiscardState(within(t, time.Minute), o.Server, o.File); err != nil {
			t.Error(err)
		}
	}
	if left := f.Cluster("main").OldStates; len(left) > 0 {
		t.Errorf("%+v are still there", left)
	}
}
