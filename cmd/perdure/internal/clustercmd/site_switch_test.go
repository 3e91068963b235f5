package clustercmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestSwitchLacks(t *testing.T) {
	all := &client.Sites{
		Sites:    []client.Site{{Name: "east", KeepsRealm: true}, {Name: "west", GetsRealm: true}},
		Clusters: []client.ClusterSites{{Cluster: "done", Active: "west"}, {Cluster: "main", Active: "west", Switching: true}},
		Warnings: []string{"w1 does not answer"},
	}
	const want = "cluster main has not moved its votes yet; the core servers have not moved yet; w1 does not answer; keep both sites running"
	if got := strings.Join(switchLacks(all, "west"), "; "); !strings.HasPrefix(got, want) {
		t.Errorf("the switch to the west lacks %q", got)
	}
	if got := switchLacks(all, "east"); got != nil {
		t.Errorf("a switch that has not begun lacks %q", got)
	}
}
