package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// savedPart has the services of a cluster on the servers that are to be stopped.
type savedPart struct {
	cluster  string
	services []string // only those that run
	led      bool     // the cluster has a leader
}

// saveServers suspends every cluster that has a service on one of the servers, and saves these
// services there. unsaved describes what cannot be saved. After an error, saveServers resumes the
// clusters that it has suspended; the files that it has saved remain.
func saveServers(ctx context.Context, p *cli.Program, c *client.Client, status *client.Status, servers []client.ServerStatus) (saved []SavedView, unsaved []string, err error) {
	var suspended []string
	var parts []savedPart
	var errs []error
	for i := range status.Clusters {
		cluster := &status.Clusters[i]
		part, idle := partOn(cluster, servers)
		part.cluster = status.Request(cluster)
		unsaved = append(unsaved, idle...)
		if len(part.services) == 0 {
			continue
		}
		_, err := admin.New(c).SuspendCluster(ctx, part.cluster)
		switch {
		case err == nil:
			if part.led = true; !cluster.Suspended {
				suspended = append(suspended, part.cluster)
			}
		case leaderless(err) && ctx.Err() == nil:
			unsaved = append(unsaved, fmt.Sprintf("cluster %s has no leader, so each service saved its own state", cluster.Name))
		default:
			if !cluster.Suspended { // the failed call may have suspended it
				suspended = append(suspended, part.cluster)
			}
			errs = append(errs, fmt.Errorf("cluster %s was not saved, and no server is stopped: %w", cluster.Name, err))
			continue
		}
		parts = append(parts, part)
	}
	// All clusters are suspended before the first one is saved, so that the saved states
	// belong together.
	for _, part := range parts {
		save := saveThere
		if !part.led {
			save = backUpThere
		}
		files, err := save(ctx, p, c, part.cluster, &saveOptions{services: part.services, online: !part.led})
		if err != nil {
			errs = append(errs, fmt.Errorf("cluster %s was not saved, and no server is stopped: %w", part.cluster, err))
			continue
		}
		if part.led { // otherwise unsaved says so already
			unsaved = append(unsaved, doubts(files)...)
		}
		saved = append(saved, SavedView{Cluster: part.cluster, Files: files})
	}
	if len(errs) > 0 {
		return saved, unsaved, errors.Join(errors.Join(errs...), resumeAgain(ctx, c, suspended))
	}
	return saved, unsaved, nil
}

// partOn returns the services of a cluster that run on the given servers. idle describes the
// services there that do not run, and so cannot be saved.
func partOn(cluster *client.ClusterStatus, servers []client.ServerStatus) (part savedPart, idle []string) {
	there := func(s client.ServiceStatus) bool {
		return slices.ContainsFunc(servers, func(server client.ServerStatus) bool { return server.Name == s.Server })
	}
	part.cluster = cluster.Name
	for _, s := range cluster.Services {
		switch {
		case !there(s):
		case s.Running() && s.Applied == 0:
			idle = append(idle, fmt.Sprintf("service %s of cluster %s on server %s has no data yet", s.Name, cluster.Name, s.Server))
		case s.Running():
			part.services = append(part.services, s.Name)
		default:
			idle = append(idle, fmt.Sprintf("service %s of cluster %s on server %s is %s", s.Name, cluster.Name, s.Server, s.State))
		}
	}
	return part, idle
}

// leaderless reports whether an error means that a cluster has no leader.
func leaderless(err error) bool {
	return errors.Is(err, client.ErrNoLeader) || errors.Is(err, client.ErrMayHaveForgotten)
}

// undoTimeout limits the attempts to resume clusters after a failure.
const undoTimeout = 10 * time.Second

// resumeAgain resumes the clusters that were suspended for saving. It also works after ctx has
// ended.
func resumeAgain(ctx context.Context, c *client.Client, clusters []string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	var errs []error
	for _, name := range clusters {
		if err := admin.New(c).ResumeCluster(ctx, name); err != nil {
			errs = append(errs, fmt.Errorf("cluster %s may still be suspended; perdure cluster resume %s: %w", name, name, err))
		}
	}
	return errors.Join(errs...)
}
