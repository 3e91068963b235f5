package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// Drained says which services leave a server.
type Drained struct {
	Server   string         `json:"server"`
	Revision uint64         `json:"revision"`
	Moved    []MovedService `json:"moved"`
	Core     bool           `json:"core"` // the server also keeps the realm definition

	Before, After []byte `json:"-"` // the definitions, if they differ; both have the same number of lines
}

// MovedService is a service that another server runs now.
type MovedService struct {
	Cluster string `json:"cluster"`
	Service string `json:"service"`
	To      string `json:"to"`
}

// DrainServer applies a definition in which the services of a server are elsewhere: on to, or with "" on the servers that it chooses.
// file names that definition in the history. The services go on moving afterwards; see [Drained.Done].
func (a *Client) DrainServer(ctx context.Context, file, from, to string, edit ...client.ApplyOption) (*Drained, error) {
	status, err := a.Status(ctx)
	if err != nil {
		return nil, err
	}
	current, err := a.GetRealm(ctx, 0)
	if err != nil {
		return nil, err
	}
	r, err := realm.ParseAccepted("realm", current.Document)
	if err != nil {
		return nil, err
	}
	moves, err := planMoves(r, status.Servers, from, to)
	if err != nil {
		return nil, err
	}
	drained := &Drained{Server: from, Revision: current.Revision, Moved: []MovedService{}}
	for _, s := range status.Servers {
		drained.Core = drained.Core || s.Name == from && s.Core
	}
	inSites := map[string]string{}
	if joinsSite(r, from, to) {
		inSites[from] = to
	}
	if len(moves)+len(inSites) == 0 {
		return drained, nil
	}
	next, err := realm.ReplaceServers("realm", current.Document, moves, inSites)
	if err != nil {
		return nil, err
	}
	plan, err := a.ApplyRealm(ctx, next, file, append(edit, client.IfRevision(current.Revision))...)
	if err != nil {
		return nil, err
	}
	drained.Revision, drained.Before, drained.After = plan.Revision, current.Document, next
	for _, m := range moves {
		drained.Moved = append(drained.Moved, MovedService{m.Cluster, m.Service, m.To})
	}
	return drained, nil
}

// joinsSite reports whether the new server takes the place of the old one in its site.
func joinsSite(r *realm.Realm, from, to string) bool {
	return to != "" && r.SiteOf(from) != "" && r.SiteOf(to) == ""
}

// planMoves chooses a server for each service on from. Without to, it takes the server with the
// fewest services among those that have none of the cluster. A service that votes or stands by stays in its site.
func planMoves(r *realm.Realm, servers []client.ServerStatus, from, to string) ([]realm.Move, error) {
	known := func(name string) bool {
		return slices.ContainsFunc(servers, func(s client.ServerStatus) bool { return s.Name == name })
	}
	for _, name := range []string{from, to} {
		if name != "" && !known(name) {
			return nil, fmt.Errorf("no server %q is registered; perdure status lists the servers", name)
		}
	}
	if from == to {
		return nil, errors.New("the old and the new server are the same")
	}
	load := map[string]int{}
	for _, c := range r.Clusters {
		for _, s := range c.Services {
			load[s.Server]++
		}
	}
	var moves []realm.Move
	for _, c := range r.Clusters {
		hosts := map[string]string{} // services of the cluster, by server
		for _, s := range c.Services {
			hosts[s.Server] = s.Name
		}
		for _, s := range c.Services {
			if s.Server != from {
				continue
			}
			target, site := "", ""
			if len(c.Sites) > 0 && !s.Reader && !joinsSite(r, from, to) {
				site = r.SiteOf(from)
			}
			for _, o := range servers {
				if o.Up && hosts[o.Name] == "" && (to == "" || to == o.Name) && (site == "" || r.SiteOf(o.Name) == site) && (target == "" || load[o.Name] < load[target]) {
					target = o.Name
				}
			}
			if target == "" && site != "" && (to == "" || r.SiteOf(to) != site) {
				return nil, fmt.Errorf("nothing was changed: service %s of cluster %s must stay in site %s, which has no free server; "+
					"start a server that is in no site, and run perdure server replace %s NEW", s.Name, c.Name, site, from)
			}
			if target == "" {
				return nil, fmt.Errorf("nothing was changed: service %s of cluster %s cannot move: %s", s.Name, c.Name, whyNoTarget(to, hosts[to]))
			}
			hosts[target] = s.Name
			load[target]++
			moves = append(moves, realm.Move{Cluster: c.Name, Service: s.Name, From: from, To: target})
		}
	}
	return moves, nil
}

// whyNoTarget says why no server can take a service. other is the service of the same cluster
// that runs on to, if there is one.
func whyNoTarget(to, other string) string {
	switch {
	case to == "":
		return "every other running server has a service of that cluster; start another server"
	case other != "":
		return fmt.Sprintf("server %s runs service %s of that cluster; name another server", to, other)
	}
	return fmt.Sprintf("server %s does not run; start it, or name another server", to)
}

// Done reports whether the server can be stopped, because the clusters of a status have their new services.
func (d *Drained) Done(s *client.Status) bool {
	waits := func(c client.ClusterStatus) bool {
		if len(d.Moved) == 0 { // an earlier call may have begun the move, and then the server may still have the only copy
			return !hasMoved(s, &c)
		}
		return slices.ContainsFunc(d.Moved, func(m MovedService) bool {
			ofCluster := m.Cluster == c.Name || m.Cluster == c.PartOf
			return ofCluster && !(isListed(&c, m) && hasMoved(s, &c))
		})
	}
	return s.Revision >= d.Revision && !slices.ContainsFunc(s.Clusters, waits)
}

// isListed reports whether the status has a service on its new server. The server that described
// the cluster may not know the new definition yet.
func isListed(c *client.ClusterStatus, m MovedService) bool {
	return slices.ContainsFunc(c.Services, func(s client.ServiceStatus) bool { return s.Name == m.Service && s.Server == m.To })
}

// hasMoved reports whether a cluster has its new services. The realm records that only when all of
// them answer. So if servers are down, the running services suffice: the others learn of the change
// when they return.
func hasMoved(s *client.Status, c *client.ClusterStatus) bool {
	down := func(svc client.ServiceStatus) bool {
		return slices.ContainsFunc(s.Servers, func(o client.ServerStatus) bool { return o.Name == svc.Server && !o.Up })
	}
	running := 0
	for _, svc := range c.Voters() {
		if svc.Running() {
			running++
		}
	}
	return !c.Resizing || c.Leader != "" && 2*running > len(c.Voters()) && slices.ContainsFunc(c.Services, down) &&
		!slices.ContainsFunc(c.Services, func(svc client.ServiceStatus) bool { return !svc.Running() && !down(svc) })
}
