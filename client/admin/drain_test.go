package admin

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// An operator may stop the old server when the command ends. Until the realm has recorded the change,
// the cluster may still need that server.
func TestHasMoved(t *testing.T) {
	for _, tc := range []struct {
		name     string
		resizing bool
		states   [3]string
		want     bool
	}{
		{"recorded", false, [3]string{"leader", "follower", "follower"}, true},
		{"not recorded yet", true, [3]string{"leader", "follower", "follower"}, false},
		{"one server is down", true, [3]string{"leader", "follower", "unknown"}, true},
		{"one is down, and one copies", true, [3]string{"leader", "rejoining", "unknown"}, false},
		{"most are down", true, [3]string{"follower", "unknown", "unknown"}, false},
	} {
		s, c := &client.Status{}, &client.ClusterStatus{Leader: "s1", Resizing: tc.resizing}
		for i, server := range []string{"s1", "s2", "s3"} {
			s.Servers = append(s.Servers, client.ServerStatus{Name: server, Up: tc.states[i] != "unknown"})
			c.Services = append(c.Services, client.ServiceStatus{Server: server, State: tc.states[i]})
		}
		if got := hasMoved(s, c); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestServicesStayInTheirSite(t *testing.T) {
	r, err := realm.Parse("", []byte(`realm: shop
sites: [{name: east, servers: [e1, e2], core: [e1]}, {name: west, servers: [w1]}]
clusters: [{name: main, sites: [east, west], services: [{name: a, server: e1}, {name: b, server: w1}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	var servers []client.ServerStatus
	for _, name := range []string{"spare", "e1", "e2", "w1"} {
		servers = append(servers, client.ServerStatus{Name: name, Up: true})
	}
	for _, tc := range []struct{ from, to, want string }{{"e1", "", "e2"}, {"w1", "", ""}, {"w1", "e2", ""}, {"w1", "spare", "spare"}} {
		moves, err := planMoves(r, servers, tc.from, tc.to)
		if (err != nil) != (tc.want == "") || err == nil && moves[0].To != tc.want {
			t.Errorf("from %s to %q: %v, %v", tc.from, tc.to, moves, err)
		}
	}
}
