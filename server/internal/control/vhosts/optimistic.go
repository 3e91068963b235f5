package vhosts

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// IsOptimistic reports whether a transaction of a stream to an endpoint is an optimistic publish of a gateway.
// Such a transaction publishes to a virtual host, and its only condition is that the routes are unchanged.
// That condition needs no permission on the topology. The publisher learns only a revision from it.
func (hs *Hosts) IsOptimistic(endpoint string, m *perdurepb.Transaction) bool {
	h := hs.hostOf(endpoint)
	if h == nil || endpoint != h.messages || len(m.GetConditions()) != 1 || len(m.GetPosts()) == 0 || len(m.GetDeletes()) > 0 {
		return false
	}
	if slices.ContainsFunc(m.GetPosts(), func(p *perdurepb.Transaction_Post) bool { return p.GetEndpoint() != endpoint || p.GetDurable() != "" }) {
		return false
	}
	c := m.GetConditions()[0]
	onRoutes := c.GetKey() == topology.RoutesKey || topology.IsHeadKey(c.GetKey())
	return c.GetEndpoint() == h.topology && c.GetDurable() == realm.TopologyDurable && c.GetLineage() != 0 && onRoutes
}

// InvalidateRoutes adds the deletion of topology.RoutesKey to a transaction that changes a topology, if its writer does not know that key.
// Optimistic publishes with the old routes would otherwise still succeed. Each change has a condition on the head.
//
// It adds nothing while the key does not exist.
func (hs *Hosts) InvalidateRoutes(ctx context.Context, t *route.Target, m *perdurepb.Transaction) error {
	var seen []*host
	for _, post := range m.GetPosts() {
		h := hs.hostOf(post.GetEndpoint())
		if h == nil || post.GetEndpoint() != h.topology || slices.Contains(seen, h) {
			continue
		}
		seen = append(seen, h)
		head := h.conditionOn(m, topology.HeadKey)
		if head == nil || h.conditionOn(m, topology.KnowsRoutesKey) != nil {
			continue
		}
		err := t.Do(ctx, func(svc *service.Core) {
			if h.mayHaveRoutes(svc.Machine, head) {
				routes := &perdurepb.Transaction_Keys{Endpoint: h.topology, Durable: realm.TopologyDurable, Keys: []string{topology.RoutesKey}}
				m.Deletes = append(m.Deletes, routes)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mayHaveRoutes reports whether topology.RoutesKey may exist when a condition on the head holds. A gateway that creates the key
// also moves the head. So a replica can tell, unless it has not reached that head.
func (h *host) mayHaveRoutes(m *store.Machine, head *perdurepb.Transaction_Condition) bool {
	expected := head.GetLastId()
	if head.GetLineage() != 0 {
		expected = head.GetRevision()
	}
	entries, here := h.topologyIn(m)
	return !here || valueOf(entries, topology.RoutesKey).ID != 0 || uint64(valueOf(entries, topology.HeadKey).ID) < expected
}

// conditionOn returns the condition of a transaction on a key of the topology, or nil.
func (h *host) conditionOn(m *perdurepb.Transaction, key string) *perdurepb.Transaction_Condition {
	for _, c := range m.GetConditions() {
		if c.GetEndpoint() == h.topology && c.GetKey() == key {
			return c
		}
	}
	return nil
}
