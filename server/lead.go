package server

import (
	"context"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

const (
	// catchUpTime is how long a leader waits for the service that is to lead.
	catchUpTime = 5 * time.Second
	// catchUpEvery is how often it looks how far that service is.
	catchUpEvery = 10 * time.Millisecond
)

// LeadCluster implements perdurepb.AdminServer.
func (s *Server) LeadCluster(ctx context.Context, m *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	r, err := s.leadPart(ctx, m)
	if err != nil {
		return nil, err
	}
	if err := s.eachPart(otherParts(s.realm.view(), m.GetCluster()), func(_ int, part string) error {
		_, err := atLeader(ctx, s, &perdurepb.LeadClusterRequest{Cluster: part, Service: m.GetService()}, s.leadPart, perdurepb.AdminClient.LeadCluster)
		return err
	})(); err != nil {
		return nil, err
	}
	return r, nil
}

func (s *Server) leadPart(ctx context.Context, m *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	t, err := s.clusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	names := make([]string, len(t.cluster.Services))
	for i, svc := range t.cluster.Services {
		names[i] = svc.Name
	}
	i := slices.Index(names, m.GetService())
	if slices.ContainsFunc(t.cluster.Readers, func(svc catalog.ServiceView) bool { return svc.Name == m.GetService() }) {
		return nil, fault.Newf(perdurepb.Reason_REASON_CANNOT_LEAD, "service %s of cluster %s is a read replica, and cannot lead; give it a vote first: remove voter: false from the realm definition", m.GetService(), t.cluster.Name)
	}
	if i < 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "cluster %s has no service %q%s", t.cluster.Name, m.GetService(), fault.Suggest(m.GetService(), names))
	}
	to := &t.cluster.Services[i]
	r := &perdurepb.LeadClusterResponse{Server: to.ServerName}
	if other := preferred(t.cluster); other != nil && other != to {
		r.Preferred = other.Name
	}
	if to.ReplicaID == t.hosted.replica {
		if err := t.confirm(ctx); err != nil {
			return nil, fault.Of(err)
		}
		if !t.hosted.group.Leads() {
			return nil, t.notLeader()
		}
		_, term := t.hosted.group.Leader()
		s.chosen.note(t.cluster.ID, term)
		return r, nil
	}
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	if err := s.moveLead(ctx, t.cluster, t.hosted, to); err != nil {
		return nil, t.fault(err)
	}
	next := s.nextLeader(t.cluster)
	if next.GetServer() == to.ServerName {
		_, term := t.hosted.group.Leader()
		s.chosen.note(t.cluster.ID, term)
		return r, nil
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s has handed over the leadership of cluster %s, and does not know yet who leads", s.config.Name, t.cluster.Name)
	f.Leader = next
	return nil, f
}

// moveLead hands the leadership of a cluster from the service h to another one. It does
// so only when that service keeps up, so publishers wait no longer than they do when a
// server stops. The error is a fault that says why leadership stays.
func (s *Server) moveLead(ctx context.Context, c *catalog.ClusterView, h *hosted, to *catalog.ServiceView) error {
	stays := func(format string, args ...any) error {
		f := fault.Newf(perdurepb.Reason_REASON_CANNOT_LEAD, format, args...)
		f.Text = "service " + h.name + " still leads cluster " + c.Name + ": " + f.Text
		return f
	}
	if what := s.occupied.of(c.ID); what != "" {
		return stays("the cluster is being %s; try again after that", what)
	}
	if f := s.startLoads.Refuses(c); f != nil {
		return stays("%s", f.Text)
	}
	if s.shortages.of(to.ServerID, c.Durability) {
		return stays("the disk of server %s is nearly full; make room there first", to.ServerName)
	}
	catchUp, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	var all uint64 // the last entry that was committed when this began
	for {
		st, err := h.group.Status(catchUp)
		if err != nil && catchUp.Err() == nil {
			return err
		}
		if err == nil {
			if st.Role != "leader" {
				return cluster.ErrNotLeader
			}
			if all == 0 {
				all = st.Commit
			}
			i := slices.IndexFunc(st.Seats, func(seat cluster.Seat) bool { return seat.ID == to.ReplicaID })
			switch {
			case i < 0 || st.Joint || slices.ContainsFunc(st.Seats, func(seat cluster.Seat) bool { return seat.Learner != 0 && votes(c, seat.ID) }):
				return stays("a service of the cluster is getting a new replica; try again when perdure status shows that all have a vote")
			case !st.Heard[st.Seats[i].Replica] || s.down()[to.ServerID]:
				return stays("service %s on server %s does not run, or does not answer; see perdure status", to.Name, to.ServerName)
			case st.Match[st.Seats[i].Replica] >= all:
				return s.handTo(ctx, h, to, stays)
			}
			err = stays("service %s on server %s is %d entries behind; try again later", to.Name, to.ServerName, all-st.Match[st.Seats[i].Replica])
		} else {
			err = stays("it did not answer in time")
		}
		if !pause(catchUp, catchUpEvery) {
			return err
		}
	}
}

// handTo transfers leadership to a service that keeps up.
func (s *Server) handTo(ctx context.Context, h *hosted, to *catalog.ServiceView, stays func(string, ...any) error) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if err := h.group.HandOver(ctx, map[uint64]int{to.ReplicaID: 1}); err != nil || h.group.Leads() {
		return stays("service %s on server %s did not take over in time; try again", to.Name, to.ServerName)
	}
	s.logger.Info("leadership handed over", "cluster", h.cluster, "service", h.name, "to", to.Name, "on", to.ServerName)
	return nil
}

// occupations says which clusters clients are saving or loading on this server.
type occupations struct {
	mu   sync.Mutex
	what map[uint64][]string // by cluster
}

// begin records that a cluster is being saved or loaded, until the caller calls end.
func (o *occupations) begin(cluster uint64, what string) (end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.what == nil {
		o.what = map[uint64][]string{}
	}
	o.what[cluster] = append(o.what[cluster], what)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		i := slices.Index(o.what[cluster], what)
		if o.what[cluster] = slices.Delete(o.what[cluster], i, i+1); len(o.what[cluster]) == 0 {
			delete(o.what, cluster)
		}
	}
}

// of returns "saved", "loaded" or "".
func (o *occupations) of(cluster uint64) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if list := o.what[cluster]; len(list) > 0 {
		return list[0]
	}
	return ""
}
