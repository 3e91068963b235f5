package report

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
)

// While a disk hangs, reports leave out all that needs the disk, a lock of its engine, or a turn of its groups.
// Otherwise they would hang too, and the operator would take the server for down. They keep everything else. For example,
// the server may still lead a cluster in memory, and no other server can describe the links of that cluster.

// diskHangs reports whether any disk of the server hangs.
func (rep *Reporter) diskHangs() bool { return rep.Process.Fitness.Verdicts().Disk.Problem }

// ServesNothing returns an error if the server can serve none of the realm's clusters. While it serves one, a load
// balancer must keep it: the failure of one cluster, or of the core servers, would otherwise remove all servers.
func (rep *Reporter) ServesNothing() error {
	if v := rep.Process.Fitness.Verdicts().Unready; v != nil {
		return v.Refusal()
	}
	return nil
}

// hungStatus describes a cluster whose disk hangs on this server. It names no leader, because the replica may not know the present one.
func (rep *Reporter) hungStatus(v *catalog.View, c *catalog.ClusterView) *perdurepb.ClusterStatus {
	out := definedCluster(v, c)
	for _, svc := range c.Present() {
		st := definedService(svc)
		if svc.ServerName == rep.Process.Name {
			st.State, st.Detail = "waiting", "its disk hangs"
		}
		out.Services = append(out.Services, st)
	}
	return out
}
