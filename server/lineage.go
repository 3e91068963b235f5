package server

import (
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// place returns where the target's service runs, for lineages.
func (t *target) place() store.Place {
	return store.Place{Realm: t.server.realm.realmID(), Cluster: t.cluster.ID, Epoch: t.cluster.Epoch}
}

// storeLineage returns the lineage of the target's store, in a turn of the group.
func (t *target) storeLineage(svc *service.Service) uint64 {
	return svc.Lineage(t.place(), t.store.ID)
}

// lineage returns the lineage of a durable of the target's store, in a turn of the group.
func (t *target) lineage(svc *service.Service, durable uint64) uint64 {
	return svc.DurableLineage(t.place(), t.store.ID, durable)
}
