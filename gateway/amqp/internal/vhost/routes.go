package vhost

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// A publish can prove that its route was current, with a condition on the head. But each new consumer moves the head, and would make such publishes fail.
//
// So the map has a second key. While keyRoutes keeps its revision, no route has changed. A door sets it with each change of a route.
// A writer of release 0.4.0 does not, so the leader deletes the key with each of its changes. Publishes then use the head, until the
// next change by a newer door. A leader of that release deletes nothing, so no door creates the key below level 3.
//
// For example, a binding sets both keys, and two consumers then move only the head. A door that has seen just the binding still routes correctly.
const keyRoutes = "routes"

// keyKnowsRoutes never exists. With a condition on it, a writer tells the leader that it maintains keyRoutes. Earlier leaders accept that too.
const keyKnowsRoutes = "knows-routes"

// Stake is a condition that holds only while the routes of a copy are current. The zero Stake stands for none.
type Stake struct {
	key     string
	version client.Version
}

// Stake returns the condition for the present copy, if it has one. Leaders of release 0.4.0 would deny it to most users.
func (h *Host) Stake() Stake {
	if h.mayGoBack() || h.Unreadable() != nil {
		return Stake{}
	}
	v := &h.view
	v.RLock()
	defer v.RUnlock()
	switch {
	case v.version.Revision == 0:
		return Stake{}
	case v.routes == 0:
		return Stake{headKey(v.Raised()), v.version}
	}
	return Stake{keyRoutes, client.Version{Lineage: v.version.Lineage, Revision: v.routes}}
}

// Expect adds a stake to the transaction of any client.
func (h *Host) Expect(tx *client.Tx, s Stake) *client.Tx {
	return tx.ExpectVersionIn(h.Topology, mapName, s.key, s.version)
}

// DependsOnConsumers reports whether the consumers of its queues may have decided the copy's time to live. A Stake does not cover them.
func (c Copy) DependsOnConsumers() bool { return c.TTL > 0 && c.TTL <= grace }

// markRoutes adds keyRoutes to the transaction with some changes, if they need that. It must come before the head.
// If the copy is no longer the one that the changes were made on, the transaction fails anyway.
func (h *Host) markRoutes(tx *client.Tx, changes topology.Changes, head string) {
	tx.ExpectRevision(h.m, keyKnowsRoutes, 0)
	v := &h.view
	v.RLock()
	defer v.RUnlock()
	if v.routes == 0 && !h.mayGoBack() || v.routes != 0 && v.Reroutes(changes) {
		tx.Put(h.m, keyRoutes, []byte(head))
	}
}

// forgetRoutes takes the deletion of keyRoutes, which comes after the head of its transaction.
func (h *Host) forgetRoutes() {
	h.view.Lock()
	defer h.view.Unlock()
	h.view.routes = 0
}
