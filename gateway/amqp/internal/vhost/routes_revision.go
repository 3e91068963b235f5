package vhost

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// A publish can prove that its route was current, with a condition on the head. But each new consumer moves the head, and would make such publishes fail.
//
// So the map has a second key. While topology.RoutesKey keeps its revision, no route has changed. A gateway sets it with each change of a route.
// For any other writer, the leader deletes the key with each change. Publishes then use the head, until the next change by a gateway.
//
// For example, a binding sets both keys, and two consumers then move only the head. A gateway that has seen just the binding still routes correctly.

// RoutesRevision is the revision of the routes in a cache. A condition on it holds only while these routes are current.
// The zero RoutesRevision stands for none.
type RoutesRevision struct {
	key     string
	version client.Version
}

// RoutesRevision returns that of the present cache, if it has one.
func (h *Host) RoutesRevision() RoutesRevision {
	if h.Unreadable() != nil {
		return RoutesRevision{}
	}
	v := &h.view
	v.RLock()
	defer v.RUnlock()
	switch {
	case v.version.Revision == 0:
		return RoutesRevision{}
	case v.routes == 0:
		return RoutesRevision{headKey(v.Raised()), v.version}
	}
	return RoutesRevision{topology.RoutesKey, client.Version{Lineage: v.version.Lineage, Revision: v.routes}}
}

// ExpectRoutes adds the condition on a revision of the routes to the transaction of any client.
func (h *Host) ExpectRoutes(tx *client.Tx, r RoutesRevision) *client.Tx {
	return tx.ExpectVersionIn(h.Topology, realm.TopologyDurable, r.key, r.version)
}

// DependsOnConsumers reports whether the consumers of its queues may have decided the copy's time to live. A RoutesRevision does not cover them.
func (c Copy) DependsOnConsumers() bool { return c.TTL > 0 && c.TTL <= grace }

// markRoutes adds topology.RoutesKey to the transaction with some changes, if they need that. It must come before the head.
// If the cache is no longer the one that the changes were made on, the transaction fails anyway.
func (h *Host) markRoutes(tx *client.Tx, changes topology.Changes, head string) {
	tx.ExpectRevision(h.m, topology.KnowsRoutesKey, 0)
	v := &h.view
	v.RLock()
	defer v.RUnlock()
	if v.routes == 0 || v.Reroutes(changes) {
		tx.Put(h.m, topology.RoutesKey, []byte(head))
	}
}

// forgetRoutes takes the deletion of topology.RoutesKey, which comes after the head of its transaction.
func (h *Host) forgetRoutes() {
	h.view.Lock()
	defer h.view.Unlock()
	h.view.routes = 0
}
