package realmnode

import (
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

// TestViewsNeverGoBack replays the views that a realm group has while it restarts. They
// are older than the cached view, and may lack its clusters. The server must keep the
// cached view.
func TestViewsNeverGoBack(t *testing.T) {
	service := func(claimed bool) []catalog.ClusterView {
		return []catalog.ClusterView{{ID: 16, Services: []catalog.ServiceView{{Claimed: claimed}}}}
	}
	servers := make([]catalog.Server, 2)
	views := []*catalog.View{ // ascending
		{},
		{Founded: true},
		{Founded: true, Servers: servers[:1]},
		{Founded: true, Servers: servers, Revision: 1, Clusters: service(false)},
		{Founded: true, Servers: servers, Revision: 1, Clusters: service(true)},
		{Founded: true, Servers: servers, Revision: 2},
	}
	for have := range views {
		for next := range views {
			n := &Node{}
			n.mu.change = make(chan struct{})
			n.mu.view = views[have]
			// Before a realm is founded nothing can be lost.
			want := next >= have
			if got := n.advance(views[next]); got != want {
				t.Errorf("from view %d to %d: %v, want %v", have, next, got, want)
			}
			if now := n.View(); now != views[max(have, next)] {
				t.Errorf("from view %d to %d: view %+v", have, next, now)
			}
		}
	}
}

// A late answer of another server has the view from before the core servers registered. If it took the
// place of the newer one, nothing would bring the addresses back until the realm changes again.
func TestViewKeepsTheAddressesOfCoreServers(t *testing.T) {
	founded := &catalog.View{Founded: true, Servers: []catalog.Server{{Name: "s1"}, {Name: "s2"}}}
	registered := &catalog.View{Founded: true, Servers: []catalog.Server{{Name: "s1"}, {Name: "s2", Client: "127.0.0.1:1"}}}
	if !older(founded, registered) || older(registered, founded) {
		t.Error("the view without the address does not count as the older one")
	}
}
