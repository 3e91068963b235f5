package server

import "testing"

// A new leader may never have asked the old one for its features. If the cluster uses rules
// already, that does not keep it from using them further.
func TestNewLeaderInfersFeatures(t *testing.T) {
	nodes := three(t)
	var leader *node
	nodes[0].until("the realm has a leader", func() bool {
		for _, n := range nodes {
			if g := n.realm.group(); g != nil && g.Leads() {
				leader = n
			}
		}
		return leader != nil
	})
	for _, n := range nodes {
		n.until("the servers know each other", func() bool {
			for _, o := range nodes {
				if o != n && !n.announced.hasHeard(o.serverID(), o.incarnation) {
					return false
				}
			}
			return true
		})
	}
	leader.apply(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores: [{name: kept, retention: {time: 1h}}]
endpoints: [{name: kept, store: kept}]
`)
	id := leader.realm.view().Clusters[0].ID
	next := func(old *node) (found *node) {
		leader.until("the cluster has a leader", func() bool {
			for _, n := range nodes {
				if list := n.of(id); n != old && len(list) > 0 && list[0].group != nil && list[0].group.Leads() && list[0].defined() {
					found = n
				}
			}
			return found != nil
		})
		return found
	}
	old := next(nil)
	for _, n := range nodes {
		n.announced.mu.Lock()
		delete(n.announced.known, old.serverID())
		n.announced.mu.Unlock()
	}
	old.stop()
	n := next(old)
	if err := n.knowsDurables(n.ctx(), n.realm.view().ClusterByID(id)); err != nil {
		t.Error(err)
	}
}
