package devcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
)

// clusterHealth says whether a cluster of a dev is ready.
type clusterHealth struct {
	name string
	why  string // why the cluster has no leader; "" if it has one
	lost bool   // the cluster has lost its majority for good: too many services are fenced
	hope bool   // the cluster may elect a leader soon
}

func (h clusterHealth) ready() bool { return h.why == "" }

// healthOf derives the health of a cluster from the status of all servers.
func healthOf(s *client.Status, c *client.ClusterStatus) clusterHealth {
	h := clusterHealth{name: c.Name}
	var fenced, absent []string
	voters := c.Voters()
	for _, svc := range voters {
		known := slices.ContainsFunc(s.Servers, func(server client.ServerStatus) bool { return server.Name == svc.Server })
		switch {
		case svc.State == "fenced":
			fenced = append(fenced, svc.Name+" on "+svc.Server)
		case !known:
			absent = append(absent, svc.Server)
		}
	}
	_, none := clustercmd.LeaderOf(s, c.Name)
	switch {
	case len(voters) > 0 && 2*(len(voters)-len(fenced)) <= len(voters):
		h.lost = true
		h.why = "it has no majority left; fenced: " + strings.Join(fenced, ", ")
	case none == nil:
	case len(absent) > 0:
		h.why = "it waits for server " + strings.Join(absent, ", ") + ", which is not registered"
	default:
		h.why, h.hope = "it has no leader yet", true
	}
	return h
}

// electionTime limits how long a dev waits for leaders after its servers are up.
const electionTime = 10 * time.Second

// health returns the health of all clusters. It first waits for clusters that may elect a leader
// soon.
func (d *dev) health(ctx context.Context) ([]clusterHealth, error) {
	c, err := connect(ctx, d.dir, d.fleet.Connect())
	if err != nil {
		return nil, err
	}
	defer cli.CloseClient(c)
	ctx, cancel := context.WithTimeout(ctx, electionTime)
	defer cancel()
	var list []clusterHealth
	for {
		s, err := c.Admin().Status(ctx)
		if err == nil {
			list = list[:0]
			for i := range s.Clusters {
				list = append(list, healthOf(s, &s.Clusters[i]))
			}
			if !slices.ContainsFunc(list, func(h clusterHealth) bool { return h.hope }) {
				return list, nil
			}
		}
		if !cli.Sleep(ctx, cli.ReadyPoll) {
			if list == nil {
				return nil, err
			}
			return list, nil
		}
	}
}

// readiness lists the ready clusters. For each other cluster it gives the reason, and what to do.
func readiness(list []clusterHealth) string {
	var ready []string
	var text strings.Builder
	for _, h := range list {
		if h.ready() {
			ready = append(ready, cli.Cell(h.name))
			continue
		}
		fmt.Fprintf(&text, "Cluster %s is not ready: %s.", cli.Cell(h.name), h.why)
		if h.lost {
			text.WriteString(replacement(h.name))
		}
		text.WriteByte('\n')
	}
	switch {
	case len(ready) == len(list) && len(list) <= 1:
		return "The cluster is ready.\n"
	case len(ready) == 0:
		return text.String()
	case len(ready) == 1:
		return "Cluster " + ready[0] + " is ready.\n" + text.String()
	}
	return "Clusters " + strings.Join(ready, ", ") + " are ready.\n" + text.String()
}

// replacement says how to replace a cluster without a majority, while all others keep their data.
func replacement(cluster string) string {
	return fmt.Sprintf(" To replace it with an empty one, apply a realm definition without %s and then one with it;\nthe other clusters keep what they have.", cli.Cell(cluster))
}
