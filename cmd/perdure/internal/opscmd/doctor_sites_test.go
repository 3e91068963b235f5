package opscmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

func TestDoctorOfSites(t *testing.T) {
	e := &examination{
		given: []string{"e1:7400"},
		realm: &realm.Realm{
			Sites: []realm.Location{{Name: "east"}, {Name: "west"}}, Clusters: []realm.Cluster{{Name: "main", Sites: []string{"east", "west"}}},
			Security: &realm.Security{Issuers: []realm.Issuer{{URL: "https://e1:8443"}, {URL: "https://login.example"}}},
		},
		status: &client.Status{
			Servers:  []client.ServerStatus{{Client: "e1:7400", Site: "east", Core: true}, {Client: "w1:7400", Site: "west"}},
			Clusters: []client.ClusterStatus{{Name: "side"}, {Name: "main", Sites: &client.ClusterSites{Sync: true, Released: true, Leader: "e1", Standby: "west"}}},
		},
	}
	var r report
	r.sites(e)
	text := r.text(0)
	for _, want := range []string{
		"side has no standby site", "west does not protect cluster main", "is not a backup", "only addresses of site east",
		"https://e1:8443 runs on a machine of site east", "https://login.example can promote a site only if", "all core servers are in site east",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if n := r.finish(); n != 2 {
		t.Errorf("%d findings need attention, want 2:\n%s", n, text)
	}
}
