package httpapi

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/server/history"
)

// clusterStatus is a cluster in the answer of GET /status.
type clusterStatus struct {
	client.ClusterStatus
	StoreCount int `json:"store_count"`
}

func getStatus(ctx context.Context, c *call) (_ any, err error) {
	var s *client.Status
	if c.flag("brief") {
		s, err = c.admin.BriefStatus(ctx, true) // some warnings follow from the durables with messages
	} else {
		s, err = c.admin.Status(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.Servers = listOf(s.Servers)
	most, clusters := valueOr(c.params, "durables", maxLimit), []clusterStatus{}
	for _, cluster := range s.Clusters {
		if c.flag("brief") {
			cluster.Stores = []client.StoreStatus{}
		}
		for i := range cluster.Stores {
			store := &cluster.Stores[i]
			store.Durables = store.Durables[:min(most, len(store.Durables))]
		}
		clusters = append(clusters, clusterStatus{cluster, c.api.server.StoreCount(cluster.ID)})
	}
	return struct {
		*client.Status
		Clusters []clusterStatus `json:"clusters"`
	}{s, clusters}, nil
}

func getHealth(ctx context.Context, c *call) (any, error) {
	if examine := c.api.options.Health; examine != nil {
		return examine(ctx, c.client)
	}
	return health.Examine(ctx, c.client)
}

func getStats(ctx context.Context, c *call) (any, error) {
	return c.admin.Stats(ctx, client.StatsRequest{Store: c.text("store"), Durables: value[int](c.params, "durables"), Sum: c.flag("sum")})
}

func getHistory(_ context.Context, c *call) (any, error) {
	if c.text("durable") != "" && c.text("store") == "" {
		return nil, invalid("the parameter durable needs the parameter store")
	}
	points, err := c.api.server.History(c.text("store"), c.text("durable"), value[time.Time](c.params, "since"))
	return verbatim{object{"now": time.Now().UTC(), "step": history.Step, "points": points}}, err
}
