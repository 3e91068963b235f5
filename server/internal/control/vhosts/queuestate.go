package vhosts

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
)

// QueueState returns the count of a queue with the head of its topology, in a turn of the group. It saves a gateway two calls.
//
// It returns nil outside of a virtual host, where a subscriber may lack the permission to read counts. It also returns nil
// while the topology is empty or elsewhere, or the cluster is suspended. The gateway then makes its calls, and these decide.
func (hs *Hosts) QueueState(t *route.Target, svc *service.Core, durable uint64) *perdurepb.Glance {
	h := hs.hostOf(t.Store.Name)
	if h == nil || t.Store.Name != h.messages || svc.Machine.Suspended() {
		return nil
	}
	d, exists := svc.Machine.Durable(durable)
	entries, here := h.topologyIn(svc.Machine)
	if !exists || !here {
		return nil
	}
	head := headOf(entries)
	if head.ID == 0 {
		return nil
	}
	st, _ := svc.Machine.StoreByName(h.topology) // topologyIn has found it
	return &perdurepb.Glance{Ready: svc.Ready(d), Lineage: svc.Lineage(t.Place(), st.ID()), Head: uint64(head.ID)}
}
