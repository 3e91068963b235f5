package virtual

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
)

// Package vhost of the door explains these keys of the topology.
const (
	keyRoutes      = "routes"
	keyKnowsRoutes = "knows-routes"
)

// IsBet reports whether a transaction of a stream to an endpoint is the bet of a door: it publishes to a virtual host, and its only condition
// is that the routes are unchanged. That condition needs no permission on the topology. The publisher learns only a revision from it.
func (hs *Hosts) IsBet(endpoint string, m *perdurepb.Transaction) bool {
	h := hs.hostOf(endpoint)
	if h == nil || endpoint != h.messages || len(m.GetConditions()) != 1 || len(m.GetPosts()) == 0 || len(m.GetDeletes()) > 0 {
		return false
	}
	if slices.ContainsFunc(m.GetPosts(), func(p *perdurepb.Transaction_Post) bool { return p.GetEndpoint() != endpoint || p.GetDurable() != "" }) {
		return false
	}
	c := m.GetConditions()[0]
	return c.GetEndpoint() == h.topology && c.GetDurable() == realm.TopologyDurable && c.GetLineage() != 0 && (c.GetKey() == keyRoutes || c.GetKey() == keyHead)
}

// EndBets adds the deletion of keyRoutes to a transaction that changes a topology, if its writer does not know that key.
// Doors would otherwise continue to win their bets with the old routes. Each change has a condition on the head.
func (hs *Hosts) EndBets(m *perdurepb.Transaction) {
	var ended []*host
	for _, post := range m.GetPosts() {
		h := hs.hostOf(post.GetEndpoint())
		if h != nil && post.GetEndpoint() == h.topology && !slices.Contains(ended, h) && h.expects(m, keyHead) && !h.expects(m, keyKnowsRoutes) {
			ended = append(ended, h)
			m.Deletes = append(m.Deletes, &perdurepb.Transaction_Keys{Endpoint: h.topology, Durable: realm.TopologyDurable, Keys: []string{keyRoutes}})
		}
	}
}

// expects reports whether a transaction has a condition on a key of the topology.
func (h *host) expects(m *perdurepb.Transaction, key string) bool {
	return slices.ContainsFunc(m.GetConditions(), func(c *perdurepb.Transaction_Condition) bool {
		return c.GetEndpoint() == h.topology && c.GetKey() == key
	})
}
