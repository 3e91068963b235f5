package httpapi

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
)

func getStatus(ctx context.Context, c *call) (any, error) {
	s, err := c.admin.Status(ctx)
	if err != nil {
		return nil, err
	}
	s.Servers, s.Clusters = listOf(s.Servers), listOf(s.Clusters)
	most := valueOr(c.params, "durables", maxLimit)
	for _, cluster := range s.Clusters {
		for i := range cluster.Stores {
			store := &cluster.Stores[i]
			store.Durables = store.Durables[:min(most, len(store.Durables))]
		}
	}
	return s, nil
}

func getHealth(ctx context.Context, c *call) (any, error) {
	if examine := c.api.options.Health; examine != nil {
		return examine(ctx, c.client)
	}
	return health.Examine(ctx, c.client)
}

func getStats(ctx context.Context, c *call) (any, error) {
	return c.admin.Stats(ctx, client.StatsRequest{Store: c.text("store"), Durables: value[int](c.params, "durables")})
}
