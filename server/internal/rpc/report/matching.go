package report

import (
	"context"
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// costlyStores bounds the stores of a cluster whose matchers get a warning.
const costlyStores = 20

// costlyMatchers warns of the matchers of a service that exceed their budget. Old data,
// a load or a definition has brought them.
func costlyMatchers(ctx context.Context, h *hosted.Member) []string {
	var warnings []string
	err := h.Group.Do(ctx, func(cluster.Now) {
		var sum message.Cost
		for store, cost := range h.Core.MatchingCosts {
			if sum = sum.Plus(cost); len(warnings) < costlyStores && cost.Excess() != "" {
				warnings = append(warnings, fmt.Sprintf("the matchers of store %s cost too much: %s", store, cost.Excess()))
			}
		}
		if why := sum.ClusterExcess(); why != "" {
			warnings = append(warnings, "the matchers of all stores together cost too much: "+why)
		}
	})
	if err != nil {
		return nil // the status of the service says why
	}
	return warnings
}
