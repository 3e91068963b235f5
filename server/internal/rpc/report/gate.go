package report

import (
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// gateProblems says whether the gate of a cluster holds, or is open although the cluster has standby: sync.
// Only the leader's server knows that. led is the leader's status, or nil.
func (rep *Reporter) gateProblems(c *catalog.ClusterView, led *cluster.Status) []string {
	if why := rep.Services.WhyHeld(c); why != "" {
		return []string{why}
	}
	if led != nil && c.Standby == realm.StandbySync && led.Gate.Open() {
		return []string{fmt.Sprintf("the cluster confirms without site %s until a majority of its services there has caught up; "+
			"until then, a promotion of %[1]s may lose confirmed messages", c.StandbySite)}
	}
	return nil
}
