package route

import (
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Place returns where the target's service runs, for lineages.
func (t *Target) Place() store.Place {
	return store.Place{Realm: t.finder.Realm.ID(), Cluster: t.Cluster.ID, Epoch: t.Cluster.Epoch}
}

// StoreLineage returns the lineage of the target's store, in a turn of the group.
func (t *Target) StoreLineage(svc *service.Core) uint64 {
	return svc.Lineage(t.Place(), t.Store.ID)
}

// Lineage returns the lineage of a durable of the target's store, in a turn of the group.
func (t *Target) Lineage(svc *service.Core, durable uint64) uint64 {
	return svc.DurableLineage(t.Place(), t.Store.ID, durable)
}
