package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Each group has a replicated level: see store.Level and catalog.Level. A leader raises it when a
// command first needs it, or when an operator asks. Until then a server can return to the release
// before.

// This fails to compile if the directory formats do not cover the newest levels.
const _, _ = uint(cluster.NewestLevel - store.NewestLevel), uint(cluster.NewestLevel - catalog.NewestLevel)

// lackLevel returns the error that names the servers which have not announced a level, or nil if all
// have. what names the thing that needs the level.
func (s *Server) lackLevel(ctx context.Context, level uint32, servers map[uint64]string, what string) *fault.Fault {
	names := s.lacking(ctx, featureLevel(level), servers, askAlways)
	if len(names) == 0 {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%s needs level %d, and these servers run an earlier release or have never answered: %s; start or upgrade them first",
		what, level, strings.Join(names, ", "))
}

// replicaServers returns the servers of all replicas of a cluster, also of those that leave it.
func replicaServers(c *catalog.ClusterView) map[uint64]string {
	servers := serversOf(c)
	for _, s := range c.Leaving {
		servers[s.ServerID] = s.ServerName
	}
	return servers
}

// realmServers returns the servers of all replicas of the realm group.
func realmServers(v *catalog.View) map[uint64]string {
	servers := map[uint64]string{}
	for _, c := range slices.Concat(v.Core, v.CoreLeaving) {
		servers[c.Server] = c.Name
	}
	return servers
}

// reachLevel raises the level of the cluster that t leads, unless it has the level. what names the
// thing that needs it. If a member does not know the level, the error names its server.
func (t *target) reachLevel(ctx context.Context, level store.Level, what string) error {
	var have store.Level
	if err := t.hosted.group.Do(ctx, func(cluster.Now) { have = t.hosted.service.Level() }); err != nil || have >= level {
		return err
	}
	if f := t.server.lackLevel(ctx, uint32(level), replicaServers(t.cluster), what); f != nil {
		return f
	}
	r, err := t.propose(ctx, store.AppendRaise(nil, level))
	if err == nil && r.Last < uint64(level) {
		t.server.noteRaised(t.cluster.Name, uint32(level), what)
	}
	return err
}

// reachRealmLevel is reachLevel for the realm group. Any server may call it.
func (s *Server) reachRealmLevel(ctx context.Context, level catalog.Level, what string) error {
	v := s.realm.view()
	if v.Level >= level {
		return nil
	}
	if f := s.lackLevel(ctx, uint32(level), realmServers(v), what); f != nil {
		return f
	}
	if _, err := s.realm.submit(ctx, catalog.Raise{To: level}.Encode(), true); err != nil {
		return fmt.Errorf("raise the level of the realm: %w", err)
	}
	s.noteRaised("", uint32(level), what)
	return nil
}

// noteRaised records that a group has a higher level. name is empty for the realm group.
func (s *Server) noteRaised(name string, level uint32, what string) {
	group := "the realm"
	if name != "" {
		group = "cluster " + name
	}
	s.logger.Info("level raised", "cluster", name, "level", level, "for", what)
	s.events.Add(eventlog.LevelRaised, name, "%s has level %d, for %s; earlier releases cannot open its data", group, level, what)
}

// refusesMembers returns an error if the next definition of a cluster names a server that does not know the
// cluster's level. Its replica would stop, and the change would never end.
func (s *Server) refusesMembers(ctx context.Context, v *catalog.View, c *catalog.ClusterView, next *realm.Cluster) *fault.Fault {
	servers := map[uint64]string{}
	for _, svc := range next.Services {
		if srv, ok := v.Server(svc.Server); ok {
			servers[srv.ID] = srv.Name
		}
	}
	if len(s.lacking(ctx, featureLevel(cluster.NewestLevel), servers, askAlways)) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	for id := range replicaServers(c) {
		if held, _ := heldCall.ask(asking, s, id, []uint64{c.ID}); len(held) > 0 && held[0].Level > 0 {
			return s.lackLevel(ctx, held[0].Level, servers, "a member of cluster "+c.Name)
		}
	}
	return nil
}

// allowRaises lets the service of a cluster raise the level when a command needs it.
func (s *Server) allowRaises(svc *service.Service, c *catalog.ClusterView) {
	svc.MayRaise = func(level store.Level) bool {
		now := s.realm.view().ClusterByID(c.ID)
		return now != nil && len(s.lacking(context.Background(), featureLevel(uint32(level)), replicaServers(now), askNever)) == 0
	}
	svc.OnRaised = func(level store.Level, what string) { s.noteRaised(c.Name, uint32(level), what) }
}

// addLevels adds the build of this server to a status, with the levels that its replicas have.
func (s *Server) addLevels(ctx context.Context, v *catalog.View, r *perdurepb.StatusResponse) {
	r.BuildRevision, r.NewestLevel, r.Level = version.Revision(), cluster.NewestLevel, uint32(v.Level)
	for _, out := range r.Clusters {
		for _, h := range s.of(out.Id) {
			var have, needed store.Level
			var what string
			var warns bool // a healthy cluster in a rolling upgrade only wants the level
			look := func(cluster.Now) {
				have = h.service.Level()
				what, needed = h.service.LevelWaits()
				if warns = what != ""; !warns {
					what, needed = h.service.LevelWanted()
				}
			}
			if !h.running() || h.group.Do(ctx, look) != nil {
				continue // the status of the service says why
			}
			if out.Level = max(out.Level, uint32(have)); what == "" {
				continue
			}
			if names := s.lacking(ctx, featureLevel(uint32(needed)), replicaServers(v.ClusterByID(out.Id)), askNever); len(names) > 0 {
				out.LevelWaits = fmt.Sprintf("%s waits for level %d, which these servers do not know: %s; upgrade them", what, needed, strings.Join(names, ", "))
				if warns {
					out.Warnings = append(out.Warnings, out.LevelWaits)
				}
			}
		}
	}
}

// RaiseLevel implements perdurepb.AdminServer.
func (s *Server) RaiseLevel(ctx context.Context, m *perdurepb.RaiseLevelRequest) (*perdurepb.RaiseLevelResponse, error) {
	what := "an operator's upgrade" + s.by(ctx)
	if m.GetCluster() == "" {
		return s.raiseRealm(ctx, what)
	}
	t, err := s.clusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	var before store.Level
	if err = t.do(ctx, func(svc *service.Service) { before = svc.Level() }); err == nil {
		err = t.reachLevel(ctx, store.NewestLevel, what)
	}
	if err != nil {
		return nil, t.fault(err)
	}
	r := &perdurepb.RaiseLevelResponse{Before: uint32(before), Level: uint32(store.NewestLevel)}
	for _, part := range otherParts(s.realm.view(), m.GetCluster()) {
		other, err := atLeader(ctx, s, &perdurepb.RaiseLevelRequest{Cluster: part}, s.RaiseLevel, perdurepb.AdminClient.RaiseLevel)
		if err != nil {
			return nil, err
		}
		r.Before = min(r.Before, other.GetBefore())
	}
	return r, nil
}

// raiseRealm raises the level of the realm group. An upgrade begins with this group. So the servers
// of all clusters must know the level, too: otherwise the way back would close for half an upgrade.
func (s *Server) raiseRealm(ctx context.Context, what string) (*perdurepb.RaiseLevelResponse, error) {
	if err := s.forming(); err != nil {
		return nil, fault.Of(err)
	}
	v := s.realm.view()
	servers := realmServers(v)
	for i := range v.Clusters {
		maps.Copy(servers, replicaServers(&v.Clusters[i]))
	}
	if f := s.lackLevel(ctx, uint32(catalog.NewestLevel), servers, "the upgrade"); f != nil {
		return nil, f
	}
	if err := s.reachRealmLevel(ctx, catalog.NewestLevel, what); err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.RaiseLevelResponse{Before: uint32(v.Level), Level: uint32(catalog.NewestLevel)}, nil
}
