package realmnode

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/cluster"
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
			n.view.Store(views[have])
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

// Two core servers apply the same log, in which a server registers another address. One of them lags behind,
// and its answer arrives late. With the old address, the other one would not reach that server again.
func TestLateViewDoesNotBringBackAnAddress(t *testing.T) {
	log := [][]byte{
		catalog.Found{RealmID: [16]byte{1}, Core: []catalog.CoreServer{{Name: "s1", Peer: "s1:1"}}}.Encode(),
		catalog.Register{Server: catalog.Server{Name: "s3", Client: "old:0", Peer: "old:1"}}.Encode(),
		catalog.Register{Server: catalog.Server{Name: "s3", Client: "new:0", Peer: "new:1"}}.Encode(),
	}
	replay := func(epoch uint16, entries int) *Node {
		n := &Node{}
		n.mu.change = make(chan struct{})
		m := &machine{Machine: catalog.New(), epoch: epoch, changed: n.setView}
		for i, command := range log[:entries] {
			if _, err := m.Apply(cluster.Entry{Index: uint64(1 + i), Term: 1, Commands: [][]byte{command}}, nil); err != nil {
				t.Fatal(err)
			}
		}
		return n
	}
	for _, tc := range []struct {
		name      string
		own, from *Node
		want      string
	}{
		{"an earlier entry", replay(0, 3), replay(0, 2), "new:1"},
		{"a later entry", replay(0, 2), replay(0, 3), "new:1"},
		{"an earlier epoch", replay(1, 2), replay(0, 3), "old:1"},
	} {
		answer, err := tc.from.onView(t.Context(), tc.own.View().Sum())
		if err != nil {
			t.Fatal(err)
		}
		v, err := catalog.DecodeView(answer)
		if err != nil {
			t.Fatal(err)
		}
		tc.own.advance(v)
		if s, _ := tc.own.View().Server("s3"); s.Peer != tc.want {
			t.Errorf("after the view of %s, s3 is at %q, want %q", tc.name, s.Peer, tc.want)
		}
	}

	// Release 0.2.0 drops the position, and takes the sum from what it encodes. With another sum, it would ask without a pause.
	v := replay(0, 3).View()
	if earlier := v.WithPosition(catalog.Position{}).Encode()[4:8]; !slices.Equal(v.Sum(), earlier) {
		t.Errorf("the sum is %x, and %x without the position", v.Sum(), earlier)
	}
}

// A site that is cut off may reach any revision. So promotions come first.
func TestPromotionsOrderViews(t *testing.T) {
	view := func(revision uint64, p ...uint64) *catalog.View {
		return &catalog.View{Founded: true, Revision: revision, Promotions: catalog.Promotions(p)}
	}
	cutOff, west, east := view(1<<40, 0, 0), view(5, 0, 2), view(9, 3, 0)
	if !older(cutOff, west) || older(west, cutOff) {
		t.Error("the revision outweighs a promotion")
	}
	if !Precedes(east, west, 1) || !Precedes(west, east, 0) || Precedes(west, east, 1) {
		t.Error("after a conflict, a site does not continue its own history")
	}
	n := &Node{}
	n.mu.change, n.mu.promised.Heard = make(chan struct{}), west.Promotions
	n.view.Store(view(1, 0, 0))
	if n.advance(cutOff) {
		t.Error("a server that has heard of a promotion takes a view without it")
	}
}
