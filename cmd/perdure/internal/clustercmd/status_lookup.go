package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// StatusOf returns the status of a cluster.
func StatusOf(ctx context.Context, c *client.Client, cluster string) (*client.ClusterStatus, error) {
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return nil, err
	}
	for i := range status.Clusters {
		// The first part of a cluster also has a name of its own, such as main/sync.
		if c := &status.Clusters[i]; c.Name == cluster || c.PartOf == "" && strings.HasPrefix(cluster, c.Name+"/") {
			if j := slices.IndexFunc(status.Clusters, func(c client.ClusterStatus) bool { return c.Name == cluster }); j >= 0 {
				i = j
			}
			return &status.Clusters[i], nil
		}
	}
	return nil, cli.Failuref("NO_SUCH_CLUSTER", "no cluster %q in the realm's revision %v", cluster, usertext.Revision(status.Revision))
}

// LeaderOf returns the server that leads a cluster. The name of the cluster may be empty if there is
// only one.
func LeaderOf(s *client.Status, cluster string) (string, error) {
	var names []string
	for _, c := range s.Clusters {
		if c.Name == cluster || cluster == "" && len(s.Clusters) == 1 {
			if c.Leader == "" {
				return "", cli.Failuref("NO_LEADER", "cluster %s has no leader at present", c.Name)
			}
			if slices.ContainsFunc(s.Servers, func(v client.ServerStatus) bool { return v.Name == c.Leader && !v.Up }) {
				return "", cli.Failuref("NO_LEADER", "cluster %s was led by %s, which is down, and has no other leader yet", c.Name, c.Leader)
			}
			return c.Leader, nil
		}
		names = append(names, c.Name)
	}
	there := "there are " + strings.Join(names, ", ")
	if len(names) == 0 {
		there = "the realm has none"
	}
	if cluster == "" {
		if len(names) == 0 {
			return "", errors.New("the realm has no clusters")
		}
		return "", fmt.Errorf("the realm has several clusters; name one with --cluster: %s", strings.Join(names, ", "))
	}
	return "", fmt.Errorf("no cluster %q; %s", cluster, there)
}
