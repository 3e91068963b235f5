package clustercmd

import (
	"testing"

	"github.com/perdure/perdure/client"
)

func TestLeaderOfNoCluster(t *testing.T) {
	for want, clusters := range map[string][]client.ClusterStatus{
		"the realm has no clusters": nil,
		"the realm has several clusters; name one with --cluster: main, main/memory": {{Name: "main"}, {Name: "main/memory"}},
	} {
		if _, err := LeaderOf(&client.Status{Clusters: clusters}, ""); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
