package server

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// SuspendCluster implements perdurepb.AdminServer. It answers when all earlier
// deliveries are settled or taken back.
func (s *Server) SuspendCluster(ctx context.Context, m *perdurepb.SuspendClusterRequest) (*perdurepb.SuspendClusterResponse, error) {
	t, err := s.clusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := t.knowsParts(ctx); err != nil {
		return nil, t.fault(err)
	}
	if _, err := t.propose(ctx, store.AppendSuspend(nil, int64(t.cluster.Tuning.SuspendGrace))); err != nil {
		return nil, t.fault(err)
	}
	others := otherParts(s.realm.view(), m.GetCluster())
	more := make([]uint64, len(others))
	wait := s.eachPart(others, func(i int, part string) error { // suspend_grace passes for all parts at a time
		r, err := atLeader(ctx, s, &perdurepb.SuspendClusterRequest{Cluster: part}, s.SuspendCluster, perdurepb.AdminClient.SuspendCluster)
		more[i] = r.GetRecalled()
		return err
	})
	recalled, err := t.awaitQuiet(ctx)
	if other := wait(); err == nil && other != nil {
		return nil, other
	}
	if err != nil {
		return nil, t.fault(err)
	}
	for _, n := range more {
		recalled += n
	}
	s.logger.Info("cluster suspended", "cluster", t.cluster.Name, "recalled", recalled)
	s.events.Add(eventlog.Suspended, t.cluster.Name, "cluster %s is suspended%s", t.cluster.Name, s.by(ctx))
	return &perdurepb.SuspendClusterResponse{Recalled: recalled}, nil
}

// ResumeCluster implements perdurepb.AdminServer.
func (s *Server) ResumeCluster(ctx context.Context, m *perdurepb.ResumeClusterRequest) (*perdurepb.ResumeClusterResponse, error) {
	t, err := s.clusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := t.knowsParts(ctx); err != nil {
		return nil, t.fault(err)
	}
	if err := s.awaitStores(ctx, m.GetCluster()); err != nil {
		return nil, err
	}
	if _, err := t.propose(ctx, store.AppendResume(nil)); err != nil {
		f := fault.Of(err)
		if f.Reason == perdurepb.Reason_REASON_LOADING {
			f = fault.Newf(f.Reason, "a state is being loaded into cluster %s: repeat that command, or end it with perdure cluster load %[1]s --abort", t.cluster.Name)
		}
		return nil, t.fault(f)
	}
	s.logger.Info("cluster resumed", "cluster", t.cluster.Name)
	s.events.Add(eventlog.Resumed, t.cluster.Name, "cluster %s is resumed%s", t.cluster.Name, s.by(ctx))
	if err := s.eachPart(otherParts(s.realm.view(), m.GetCluster()), func(_ int, part string) error {
		_, err := atLeader(ctx, s, &perdurepb.ResumeClusterRequest{Cluster: part}, s.ResumeCluster, perdurepb.AdminClient.ResumeCluster)
		return err
	})(); err != nil {
		return nil, err
	}
	return &perdurepb.ResumeClusterResponse{}, nil
}

// clusterTarget finds a cluster that this server leads. The target has neither endpoint
// nor store.
func (s *Server) clusterTarget(name string) (*target, error) {
	c, err := s.clusterNamed(name)
	if err != nil {
		return nil, err
	}
	t := s.targetOf(c, s.leaderHere(c.ID))
	if t.hosted != nil {
		return t, nil
	}
	f := t.notLeader()
	if f.Leader == nil && len(s.of(c.ID)) == 0 {
		f = s.elsewhere(c)
	}
	return nil, f
}

// clusterNamed finds a cluster in the realm.
func (s *Server) clusterNamed(name string) (*catalog.ClusterView, error) {
	if s.stopping() {
		return nil, fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; ask another", s.config.Name)
	}
	if err := s.forming(); err != nil {
		return nil, err
	}
	v := s.realm.view()
	c := clusterOrPart(v, name)
	if c == nil {
		names := make([]string, len(v.Clusters))
		for i := range v.Clusters {
			names[i] = v.Clusters[i].Name
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "no cluster %q in the realm's revision %d%s", name, v.Revision, fault.Suggest(name, names))
	}
	return c, nil
}

// elsewhere returns the error that names a server with a service of a cluster, which
// therefore knows the leader. It prefers a server that is up.
func (s *Server) elsewhere(c *catalog.ClusterView) *fault.Fault {
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s hosts no service of cluster %s", s.config.Name, c.Name)
	up := map[uint64]bool{}
	for _, p := range s.transport.Peers() {
		up[p.Server] = p.Up
	}
	v := s.realm.view()
	for _, svc := range c.Services {
		srv, ok := v.ServerByID(svc.ServerID)
		if ok && srv.Client != "" && (f.Leader == nil || up[svc.ServerID]) {
			f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
		}
	}
	return f
}

// losesSuspended refuses a definition that lacks a suspended cluster: applying it would
// delete data that the operator wants to keep. It is called once, before the realm
// changes.
func (s *Server) losesSuspended(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	goes := func(c *catalog.ClusterView) bool { return next.Cluster(c.Name) == nil && !emptied(c) }
	for i := range v.Clusters {
		if c := &v.Clusters[i]; emptied(c) && next.Cluster(c.Name) == nil {
			if st, _ := s.lateStore(ctx, c.PartOf); st != nil {
				return stillCopied(st.Name)
			}
		}
	}
	for id, st := range s.askLeaders(ctx, v, goes) {
		if st.Suspended {
			return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "the definition deletes a suspended cluster: %s", suspendedText(v.ClusterByID(id).Name))
		}
	}
	return nil
}

// awaitQuiet waits until all deliveries are settled or taken back.
func (t *target) awaitQuiet(ctx context.Context) (recalled uint64, err error) {
	type outcome struct {
		recalled uint64
		err      error
	}
	done := make(chan outcome, 1)
	if err := t.do(ctx, func(svc *service.Service) {
		svc.AwaitQuiet(func(recalled uint64, err error) { done <- outcome{recalled, err} })
	}); err != nil {
		return 0, err
	}
	select {
	case o := <-done:
		if errors.Is(o.err, service.ErrResumed) {
			return 0, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "cluster %s was resumed before all its deliveries were settled or taken back; it is not suspended", t.cluster.Name)
		}
		return o.recalled, o.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case <-t.hosted.group.Done():
		return 0, cluster.ErrStopped
	}
}

// suspended returns the error for a client whose request must wait until the operator
// resumes the cluster. It returns nil if the cluster is not suspended, as far as this
// server knows.
func (t *target) suspended() *fault.Fault {
	if !t.hosted.suspended.Load() {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s", suspendedText(t.cluster.Name))
}

func suspendedText(name string) string {
	return "cluster " + name + " is suspended; perdure cluster resume ends that"
}
