package realmedit

import (
	"context"
	"maps"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// matchingCall asks what the matchers cost in the clusters with some ids. The answer is by the names of stores.
const matchingCall = peers.Call[[]uint64, map[string]message.Cost](peers.CallMatching)

// matchingHere answers for the clusters that this server leads.
func (ed *Editor) matchingHere(ctx context.Context, clusters []uint64) (map[string]message.Cost, error) {
	costs := map[string]message.Cost{}
	for _, id := range clusters {
		var found map[string]message.Cost
		if h := ed.Services.LeaderHere(id); h != nil && h.Group.Do(ctx, func(cluster.Now) { found = maps.Collect(h.Core.MatchingCosts) }) == nil {
			maps.Copy(costs, found)
		}
	}
	return costs, nil
}

// matchingCosts returns what the matchers of each store cost now. It lacks the stores whose leader does not
// answer soon.
func (ed *Editor) matchingCosts(ctx context.Context, v *catalog.View) map[string]message.Cost {
	asked, down := map[uint64][]uint64{}, ed.Peers.Down() // by server
	for i := range v.Clusters {
		for server := range v.Clusters[i].Servers() {
			if !down[server] {
				asked[server] = append(asked[server], v.Clusters[i].ID)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	ask := func(server uint64) (map[string]message.Cost, error) {
		return matchingCall.Ask(ctx, ed.Peers, server, asked[server])
	}
	costs := map[string]message.Cost{}
	for _, answer := range peers.Gather(maps.Keys(asked), ask) {
		maps.Copy(costs, answer)
	}
	return costs
}
