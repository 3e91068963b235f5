package server

import "testing"

// A new leader may never have asked the old one for its features. If the cluster uses rules
// already, that does not keep it from using them further.
func TestNewLeaderInfersFeatures(t *testing.T) {
	nodes := three(t)
	var leader *node
	nodes[0].until("the realm has a leader", func() bool {
		for _, n := range nodes {
			if g := n.realm.Group(); g != nil && g.Leads() {
				leader = n
			}
		}
		return leader != nil
	})
	for _, n := range nodes {
		n.until("the servers know each other", func() bool {
			for _, o := range nodes {
				if o != n && !n.peers.Announced.HasHeard(o.process.ServerID(), o.process.Incarnation) {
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
	id := leader.realm.View().Clusters[0].ID
	next := func(old *node) (found *node) {
		leader.until("the cluster has a leader", func() bool {
			for _, n := range nodes {
				if list := n.services.Of(id); n != old && len(list) > 0 && list[0].Group != nil && list[0].Group.Leads() && list[0].Defined() {
					found = n
				}
			}
			return found != nil
		})
		return found
	}
	old := next(nil)
	for _, n := range nodes {
		n.peers.Announced.Forget(old.process.ServerID())
	}
	old.stop()
	n := next(old)
	if err := n.finder.RequireDurables(n.ctx(), n.realm.View().ClusterByID(id)); err != nil {
		t.Error(err)
	}
}
