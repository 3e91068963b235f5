package server

import (
	"net"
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
			n := &realmNode{}
			n.mu.change = make(chan struct{})
			n.mu.view = views[have]
			// Before a realm is founded nothing can be lost.
			want := next >= have
			if got := n.advance(views[next]); got != want {
				t.Errorf("from view %d to %d: %v, want %v", have, next, got, want)
			}
			if now := n.view(); now != views[max(have, next)] {
				t.Errorf("from view %d to %d: view %+v", have, next, now)
			}
		}
	}
}

// A core server that does not lead answers that the commands had no effect, so that the
// sender may send them to another server.
func TestCommandsForAnotherLeader(t *testing.T) {
	t.Parallel()
	n := &realmNode{server: &Server{config: Config{Name: "s2"}}}
	call := func(commands int) ([]answered, error) {
		return n.onCommands(t.Context(), make([][]byte, commands))
	}
	answers, err := call(2)
	if err != nil || len(answers) != 2 || answers[0].Definite == "" || answers[1].Definite == "" {
		t.Errorf("answers %+v, %v", answers, err)
	}
	if _, err := call(commandsAtOnce + 1); err == nil {
		t.Errorf("%d commands were taken", commandsAtOnce+1)
	}
}

// TestCommandsThatNoServerGets sends a command to a core server that cannot be reached,
// or does not know this server yet. That server has done nothing, so the command may be
// sent to others.
func TestCommandsThatNoServerGets(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = gone.Close()
	if _, err := n.realm.remote(t.Context(), gone.Addr().String(), [][]byte{nil}); !nothingHappened(err) {
		t.Errorf("%v, want an error that says that nothing happened", err)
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
