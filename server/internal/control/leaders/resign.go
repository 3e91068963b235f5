package leaders

import (
	"context"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// Resign makes one attempt to hand the leadership of a service to another server.
func (mv *Mover) Resign(ctx context.Context, h *hosted.Service) {
	c := mv.Realm.View().ClusterByID(h.Cluster)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	here := func(svc *catalog.ServiceView) bool { return svc.ServerID == mv.Process.ServerID() }
	_ = h.Group.HandOver(ctx, heirs(c, here)) // the caller sees whether the service still leads
}
