package reconcile

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// tellSite tells a running replica which seats stand by, and how much log it keeps for them.
func tellSite(h *hosted.Member, c *catalog.ClusterView) {
	site := cluster.Site{Log: uint64(c.StandbyLog), Sync: c.Standby == realm.StandbySync, Tight: h.Log.Tight, Size: h.Log.Size}
	for _, s := range c.Standbys() {
		site.Seats = append(site.Seats, s.ReplicaID)
	}
	h.Group.SetSite(site)
}
