//go:build integration

package integration

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestLeadUnderLoad moves the leadership of a cluster from service to service while
// clients publish and consume. Nothing may be lost or stored twice.
func TestLeadUnderLoad(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "sync"}))
	h := harness.NewHistory(t)
	load(f, h, "main")
	admin := admin.New(f.Client())
	for i := range 4 * *kills {
		h.AwaitProgress(30 * time.Second)
		services := f.Cluster("main").Services
		to := services[i%len(services)]
		l, err := admin.LeadCluster(within(t, time.Minute), "main", to.Name)
		if err != nil || l.Server != to.Server {
			t.Fatalf("service %s on server %s was to lead: %+v, %v", to.Name, to.Server, l, err)
		}
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitPending("main", harness.Shared, 0)
	f.AwaitIdentical("main")
}
