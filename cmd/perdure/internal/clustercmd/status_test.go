package clustercmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
)

func TestStatusCells(t *testing.T) {
	var text strings.Builder
	printStatus(&text, viewOf(&client.Status{Realm: "r", Servers: []client.ServerStatus{{Name: "s2"}}, Clusters: []client.ClusterStatus{{
		Name: "c\x1b[31m", Leader: "s2", Services: []client.ServiceStatus{
			{Name: "one", Server: "s1", State: "unknown"},
			{Name: "two", Server: "s2", State: "follower", Applied: 1000, StateHash: "ab"},
		},
		Stores: []client.StoreStatus{{Name: "s", Messages: 2, FirstID: 7, LastID: 1<<48 + 9, Durables: []client.DurableStatus{{Name: "d\n", Type: "shared", Subscribers: 3}}}},
	}}}), 0)
	printStatus(&text, viewOf(&client.Status{}), 0)
	for _, want := range []string{`cluster c\x1b[31m, `, "led by s2 (down), term", "\nno clusters yet: perdure realm apply FILE\n", "DETAIL\n", "  7..1:9  ", "unknown   -        -", "1,000    0    ab          -", `d\n      shared  0        0        3            -`} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in\n%s", want, text.String())
		}
	}
}

func TestEmptyServiceWithoutALeader(t *testing.T) {
	s := &client.Status{Servers: []client.ServerStatus{{Name: "e"}, {Name: "w", Up: true}}, Clusters: []client.ClusterStatus{{Name: "main", Services: []client.ServiceStatus{
		{Name: "one", Server: "e", State: "unknown"},
		{Name: "two", Server: "w", State: "rejoining"},
	}}}}
	var text strings.Builder
	if printStatus(&text, viewOf(s), 0); strings.Contains(text.String(), "all entries") {
		t.Error(text.String())
	}
}

// The regions of servers are shown if there are any. Read replicas are marked, and do not count
// for a majority.
func TestStatusOfReadReplicas(t *testing.T) {
	s := &client.Status{
		Servers: []client.ServerStatus{{Name: "s1", Up: true, Region: "eu"}, {Name: "s2", Up: true, Region: "asia"}},
		Clusters: []client.ClusterStatus{{Name: "main", Leader: "s1", Services: []client.ServiceStatus{
			{Name: "one", Server: "s1", State: "leader", StateHash: "ab"},
			{Name: "two", Server: "s2", State: "rejoining", Reader: true},
		}}, {Name: "other", Services: []client.ServiceStatus{{Name: "small", NoLead: true}, {Name: "light", Reader: true, InMemory: true}}}},
	}
	var text strings.Builder
	printStatus(&text, viewOf(s), 0)
	for _, want := range []string{"REGION\n", "eu\n", "asia\n", "weight 0, does not lead\n", "read replica in memory\n", "read replica; it has all entries"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in\n%s", want, text.String())
		}
	}
	h := health.Judge(s).Clusters[0]
	if h.Services != 1 || h.Voting != 1 || h.Missing != 0 || len(h.Problems) != 1 || !strings.Contains(h.Problems[0].What, "copies the data") {
		t.Errorf("health %+v", h)
	}
}
