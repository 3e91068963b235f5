package httpapi

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/history"
)

// clusterStatus is a cluster in the answer of GET /status.
type clusterStatus struct {
	client.ClusterStatus
	StoreCount int `json:"store_count"`
}

type realmStatus struct {
	*client.Status
	Clusters []clusterStatus `json:"clusters"`
}

func getStatus(ctx context.Context, c *call) (_ *realmStatus, err error) {
	var s *client.Status
	if c.Flag("brief") {
		s, err = c.admin.BriefStatus(ctx, true) // some warnings follow from the durables with messages
	} else {
		s, err = c.admin.Status(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.Servers = httpjson.ListOf(s.Servers)
	most, clusters := httpjson.ValueOr(c.Params, "durables", httpjson.MaxLimit), []clusterStatus{}
	for _, cluster := range s.Clusters {
		if c.Flag("brief") {
			cluster.Stores = []client.StoreStatus{}
		}
		for i := range cluster.Stores {
			store := &cluster.Stores[i]
			store.Durables = store.Durables[:min(most, len(store.Durables))]
		}
		clusters = append(clusters, clusterStatus{cluster, c.api.server.StoreCount(cluster.ID)})
	}
	return &realmStatus{s, clusters}, nil
}

// getHealth has no typed answer, because Options.Health may replace it.
func getHealth(ctx context.Context, c *call) (any, error) {
	if examine := c.api.options.Health; examine != nil {
		return examine(ctx, c.client)
	}
	return health.Examine(ctx, c.client)
}

func getStats(ctx context.Context, c *call) (*client.Stats, error) {
	return c.admin.Stats(ctx, client.StatsRequest{Store: c.Text("store"), Durables: httpjson.Value[int](c.Params, "durables"), Sum: c.Flag("sum")})
}

type lastHour struct {
	httpjson.Verbatim
	Now    time.Time       `json:"now"`
	Points []history.Point `json:"points"`
	Step   time.Duration   `json:"step"`
}

func getHistory(_ context.Context, c *call) (*lastHour, error) {
	if c.Text("durable") != "" && c.Text("store") == "" {
		return nil, httpjson.Invalid("the parameter durable needs the parameter store")
	}
	points, err := c.api.server.History(c.Text("store"), c.Text("durable"), httpjson.Value[time.Time](c.Params, "since"))
	return &lastHour{Now: time.Now().UTC(), Points: httpjson.ListOf(points), Step: history.Step}, err
}
