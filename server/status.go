package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// Status implements perdurepb.AdminServer. It reports all servers and clusters of the
// realm, and every detail of the services on this server.
func (s *Server) Status(ctx context.Context, m *perdurepb.StatusRequest) (*perdurepb.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	r := &perdurepb.StatusResponse{Server: s.config.Name, Version: version.Build(), Process: s.processStatus()}
	v := s.realm.view()
	if v == nil {
		return r, nil
	}
	r.RealmId, r.Revision = realmID(v.RealmID).String(), v.Revision
	if v.Realm != nil {
		r.Realm = v.Realm.Name
	}
	r.ReadOnly = readOnlyPart(v, catalog.Part{})
	up := map[uint64]bool{s.serverID(): true}
	for _, p := range s.transport.Peers() {
		up[p.Server] = up[p.Server] || p.Up
	}
	for _, srv := range v.Servers {
		if srv.Name == s.config.Name { // after a restart, the view may still have its earlier addresses
			own := s.registration()
			srv.Client, srv.Peer, srv.Ops = own.Client, own.Peer, own.Ops
		}
		st := &perdurepb.ServerStatus{
			Id: srv.ID, Name: srv.Name, Client: srv.Client, Peer: srv.Peer, Ops: srv.Ops, Up: up[srv.ID], Core: srv.Core, Region: srv.Region,
		}
		if err := s.realm.failure(); err != nil && srv.Name == s.config.Name {
			st.Problem = err.Error()
		}
		r.Servers = append(r.Servers, st)
	}
	if m.GetProcessOnly() {
		return r, nil
	}
	old := s.states.Old()
	for i := range v.Clusters {
		c := s.clusterStatus(ctx, v, &v.Clusters[i])
		s.addOld(c, old[c.Name])
		r.Clusters = append(r.Clusters, c)
	}
	s.addLevels(ctx, v, r)
	s.addSetAside(r, v, old)
	r.Problems = append(r.Problems, s.reconciler.coreProblems()...)
	r.Warnings = append(r.Warnings, r.Problems...)
	return r, nil
}

// addOld adds the states of earlier epochs that this server keeps for a cluster.
func (s *Server) addOld(c *perdurepb.ClusterStatus, old []states.OldState) {
	for _, f := range old {
		c.OldStates = append(c.OldStates, s.oldState(c.Name, f))
		if f.SetAside {
			c.Warnings = append(c.Warnings, fmt.Sprintf("server %s keeps %d old messages that the cluster may have lost, in %s of its state directory: %s", s.config.Name, f.Messages, f.File, s.waysBack(c.Name, f.File)))
		}
	}
}

func (s *Server) clusterStatus(ctx context.Context, v *catalog.View, c *catalog.ClusterView) *perdurepb.ClusterStatus {
	out := &perdurepb.ClusterStatus{Id: c.ID, Name: c.Name, PartOf: c.PartOf, Durability: durabilityProto(c.Durability), Resizing: c.Resizing != 0, ReadOnly: readOnlyPart(v, catalog.Part{Cluster: c.ID})}
	if l := s.leader(c); l != nil {
		out.Leader = l.Server
	}
	servers := map[string]string{}
	var led *cluster.Status // of the service here that leads
	for _, svc := range c.Present() {
		if other, ok := servers[svc.ServerName]; ok {
			out.Warnings = append(out.Warnings, fmt.Sprintf("services %s and %s are both on server %s: losing it loses both; move one", other, svc.Name, svc.ServerName))
		}
		servers[svc.ServerName] = svc.Name
		st, status := s.serviceStatus(ctx, v, c, svc, out)
		if status != nil && status.Role == "leader" {
			led = status
		}
		out.Services = append(out.Services, st)
	}
	if led != nil {
		addMatched(out, c, led)
	}
	out.Problems = slices.Clone(s.unplaced(ctx, v, c))
	for _, h := range s.of(c.ID) {
		if h.leads() {
			out.Problems = slices.Concat(out.Problems, h.stall.problems(time.Now(), "its services"), h.saved.Load().problems())
		}
	}
	if why, _ := s.full(c, out.Leader); why != "" {
		out.Problems = append(out.Problems, why)
	}
	if why := s.startLoads.Why(c); why != "" && out.Suspended {
		out.Problems = append(out.Problems, why)
	}
	if c.StateHash != "" {
		out.Problems = append(out.Problems, "the cluster was formed again, and is loading its saved messages; clients wait")
	}
	out.Warnings = append(out.Warnings, out.Problems...)
	out.Warnings = append(out.Warnings, s.arrivals(ctx, c)...)
	out.Warnings = slices.Concat(out.Warnings, stuckLetters(out.Stores), stuckKeys(out.Stores))
	return out
}

// stuckLetters names the first durable of each store whose failed messages cannot become dead letters.
func stuckLetters(stores []*perdurepb.StoreStatus) (warnings []string) {
	for _, st := range stores {
		for _, d := range st.Durables {
			if d.Failed > 0 && d.FailedWhy != "" {
				warnings = append(warnings, fmt.Sprintf("failed messages stay in durable %s of store %s: %s", d.Name, st.Name, d.FailedWhy))
				break
			}
		}
	}
	return warnings
}

// serviceStatus describes a service. For a service on this server it includes the
// stores, and the status of the replica if that runs.
func (s *Server) serviceStatus(ctx context.Context, v *catalog.View, c *catalog.ClusterView, svc catalog.ServiceView, out *perdurepb.ClusterStatus) (*perdurepb.ServiceStatus, *cluster.Status) {
	st := &perdurepb.ServiceStatus{Name: svc.Name, Server: svc.ServerName, State: "unknown", Reader: svc.Reader}
	h := s.find(c.ID, svc.ReplicaID)
	switch {
	case h == nil:
		if svc.ServerName == s.config.Name {
			st.State = "waiting"
		}
		return st, nil
	case h.lost():
		st.State, st.Detail, st.WaitsFor = "rejoining", h.needs()+": "+h.err.Error(), s.awaited(ctx, c)
		if h.cannotReturn() {
			st.State = "fenced"
		}
		return st, nil
	case h.group == nil && h.err != nil:
		st.State, st.Detail = "stopped", h.err.Error()
		return st, nil
	case h.group == nil:
		st.State, st.Detail = "waiting", h.waiting
		return st, nil
	}
	status, err := h.group.Status(ctx)
	if err != nil {
		st.State, st.Detail = "stopped", err.Error()
		if why := h.group.Err(); why != nil {
			st.Detail = why.Error()
		}
		return st, nil
	}
	st.State, st.Applied, st.LastIndex, st.Commit = status.Role, status.Applied, status.Last, status.Commit
	st.LagEntries = status.Commit - min(status.Applied, status.Commit)
	if !h.joined() {
		st.State, st.Detail = "rejoining", "it has a new replica, which gets its vote when it has caught up"
		if svc.Reader {
			st.Detail = "it has a new replica, which copies the data"
		}
		st.ArrivedBytes = h.group.Arrived()
		if status.Leader == 0 {
			st.WaitsFor = s.awaited(ctx, c)
		}
	}
	if since := h.readOnly.Load(); since != nil {
		st.Switched = since.entry
	}
	st.StateHash = fmt.Sprintf("%016x", status.Hash)
	if status.Term >= out.Term {
		// Term and leader must be of the same moment: together they say who led in that
		// term.
		out.Term, out.Epoch = status.Term, uint64(c.Epoch)
		out.Leader = ""
		leader, _ := h.group.Leader()
		for _, other := range c.Services {
			if leader != 0 && other.ServerID == leader {
				out.Leader = other.ServerName
			}
		}
	}
	if len(out.Stores) == 0 || status.Role == "leader" {
		out.Stores, out.Suspended = s.stores(ctx, h), h.suspended.Load()
	}
	return st, &status
}

func (s *Server) stores(ctx context.Context, h *hosted) []*perdurepb.StoreStatus {
	var out []*perdurepb.StoreStatus
	err := h.group.Do(ctx, func(cluster.Now) {
		for _, st := range h.service.Stats() {
			p := &perdurepb.StoreStatus{Name: st.Name, ReadOnly: h.readOnlyStore(st.ID), Messages: st.Messages, Bytes: st.Bytes, FirstId: uint64(st.FirstID), LastId: uint64(st.LastID), Retained: st.Retained}
			for _, d := range st.Durables {
				unacked, subscribers := h.service.Unacked(d.ID)
				failed, why := h.service.Failed(d.ID)
				view, _ := h.service.Durable(d.ID)
				p.Durables = append(p.Durables, &perdurepb.DurableStatus{
					Name: d.Name, Type: d.Kind.String(), Pending: d.Pending, Unacked: unacked, Subscribers: subscribers, Matcher: d.Matcher, Dynamic: d.Dynamic, Template: d.Template, Paused: h.service.Paused(d.ID),
					Dropped: droppedProto(d.Dropped), Delayed: view.Backlog().Delayed,
					Failed: failed, FailedWhy: why,
					NonpersistentMissed: h.service.Missed(d.ID), StuckKeys: stuckProto(h.service.Stuck(d.ID)),
				})
			}
			out = append(out, p)
		}
	})
	if err != nil {
		return nil
	}
	return out
}
