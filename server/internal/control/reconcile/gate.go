package reconcile

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// tellGates tells the running replicas which gates their groups shall have. That includes clusters
// without sites, because a log may still have a gate from before.
func tellGates(v *catalog.View, list []*hosted.Member) {
	for _, h := range list {
		if !h.Running() {
			continue
		}
		c := v.ClusterByID(h.Cluster)
		want := cluster.Gating{Revision: v.Revision, Releases: c.Releases, Beginning: c.Beginning != nil}
		if c.Standby == realm.StandbySync {
			want.Seats = catalog.Seats(c.Standbys())
		}
		h.Group.SetGate(want)
	}
}

// withoutHeld leaves out the services whose gates hold. A pass must not wait for their proposals, or
// the next one would bring a release late.
func withoutHeld(list []*hosted.Member) []*hosted.Member {
	return slices.DeleteFunc(slices.Clone(list), (*hosted.Member).Held)
}
