package hosted

import (
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// Ticks returns how many ticks a time takes, rounded up.
func Ticks(d, tick time.Duration) int { return int((d + tick - 1) / tick) }

// Members returns the seats of a cluster with their servers, for its group.
func Members(c *catalog.ClusterView) []cluster.Member {
	all := c.All()
	out := make([]cluster.Member, len(all))
	for i, s := range all {
		out[i] = cluster.Member{Replica: s.ReplicaID, Server: s.ServerID}
	}
	return out
}
