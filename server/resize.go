package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// When a definition changes the services of a cluster, every running service of the cluster
// tells its group which seats it shall have. The new services ask the leader for replicas, as
// lost ones do (readmit.go). When the group has exactly the new services, and all of them
// have applied that, the leader's server records it in the realm. Only then do the services
// that the cluster has lost end.
//
// A changed durability is such a change, too: every service gets a second replica on its
// server, in the log of the new mode. No new replica votes before all have their copy. So the
// cluster keeps its old mode until it can have the new one everywhere.

// errLate means that a service has no data, and never had a first replica: it joined a
// cluster that existed before.
var errLate error = lateError{}

type lateError struct{}

func (lateError) Error() string { return "the service has no data yet" }

func (lateError) Is(target error) bool { return target == cluster.ErrMayHaveForgotten }

// resizes reports whether a document changes the services of a cluster. It returns a fault
// if it does, and a server does not support that yet.
func (s *Server) resizes(ctx context.Context, file string, document []byte) (bool, *fault.Fault) {
	v := s.realm.view()
	r, next := v.Foresee(file, document)
	if r.Code != catalog.OK {
		return false, nil // the state machine reports what is wrong with it
	}
	clusters := realm.Resizes(v.Realm, next)
	if len(clusters) == 0 {
		return false, nil
	}
	servers := map[uint64]string{}
	for _, srv := range v.Servers {
		if srv.Core || slices.ContainsFunc(clusters, func(name string) bool {
			return slices.ContainsFunc(next.Cluster(name).Services, func(svc realm.Service) bool { return svc.Server == srv.Name })
		}) {
			servers[srv.ID] = srv.Name
		}
	}
	if names := s.lacking(ctx, featureResize, servers, askAlways); len(names) > 0 {
		return false, fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "the definition changes the services or the durability of cluster %s; that needs all servers, and these do not answer, or must be upgraded first: %s",
			strings.Join(clusters, ", "), strings.Join(names, ", "))
	}
	for _, name := range clusters {
		if f := s.refusesMembers(ctx, v, v.Cluster(name), next.Cluster(name)); f != nil {
			return false, f
		}
	}
	return true, nil
}

// resize tells the groups which services they shall have, and the realm when they have them.
func (r *reconciler) resize(ctx context.Context, v *catalog.View, list []*hosted) {
	for _, h := range list {
		c := v.ClusterByID(h.cluster)
		if c.Resizing == 0 || !h.running() {
			h.changing.Store(nil)
			h.stall.end()
			continue
		}
		if h.resizing.Swap(c.Resizing) != c.Resizing {
			h.group.SetMembers(members(c), c.Resizing, seatsOf(c.Services), seatsOf(c.Readers)...)
		}
		if !h.group.Leads() {
			h.stall.end()
			continue
		}
		st, err := h.group.Status(ctx)
		if err != nil {
			continue
		}
		now := time.Now()
		stage, awaits := resizeStage(c, &st, now)
		h.stall.note(now, stage, awaits)
		h.changing.Store(changes(c, &st))
		if !h.group.Fits(ctx) || !r.agreed(ctx, c, h.group.Voters()) {
			time.AfterFunc(settleEvery, r.server.wakeReconciler.send)
			continue
		}
		result, err := r.server.realm.submit(ctx, catalog.Resized{Cluster: c.ID, Revision: c.Resizing}.Encode(), true)
		if err != nil || result.Code != catalog.OK {
			r.server.logger.Warn("the realm does not know yet that the cluster has its new services", "cluster", c.Name, "result", result.String(), "err", err)
			continue
		}
		r.server.logger.Info("the cluster has its new services", "cluster", c.Name, "revision", c.Resizing)
		r.server.events.Add(eventlog.Resized, c.Name, "cluster %s has the services of revision %d", c.Name, c.Resizing)
	}
}

// agreed reports whether all services of a cluster have applied that exactly these replicas
// vote. Before that, the group may need a replica that leaves.
func (r *reconciler) agreed(ctx context.Context, c *catalog.ClusterView, voters []uint64) bool {
	members := r.server.askMembers(ctx, c)
	for _, svc := range c.Services {
		if !slices.Equal(members[svc.ReplicaID].Voters, slices.Sorted(slices.Values(voters))) {
			return false
		}
	}
	return true
}

// changes says how far the change of a cluster's durability is, or returns nil if the cluster
// keeps its mode. st is the status of the leader.
func changes(c *catalog.ClusterView, st *cluster.Status) *string {
	to := c.Services[0].Durability
	from := to
	for _, svc := range c.Leaving {
		if svc.Durability != to {
			from = svc.Durability
		}
	}
	if from == to {
		return nil
	}
	text := fmt.Sprintf("the durability changes from %v to %v; until all services have their copy in the new mode, receipts name %v", from, to, c.Durability)
	ready := 0
	for _, seat := range st.Seats {
		if votes(c, seat.ID) && hasCopy(st, seat) {
			ready++
		}
	}
	text += fmt.Sprintf("; %d of %d have it", ready, len(c.Services))
	return &text
}

func seatsOf(services []catalog.ServiceView) []uint64 {
	seats := make([]uint64, len(services))
	for i, svc := range services {
		seats[i] = svc.ReplicaID
	}
	return seats
}

// stays reports whether a cluster has a seat according to its newest definition.
func stays(c *catalog.ClusterView, seat uint64) bool {
	return slices.Contains(seatsOf(c.Present()), seat)
}

// votes reports whether a seat has a vote according to the newest definition.
func votes(c *catalog.ClusterView, seat uint64) bool {
	return slices.Contains(seatsOf(c.Services), seat)
}

// hasCopy reports whether the replica that is to have the vote of a seat can have it.
func hasCopy(st *cluster.Status, seat cluster.Seat) bool {
	return seat.Learner == 0 || st.Match[seat.Learner] >= seat.Until
}

// copying returns an error while another new service than the one in this seat copies the data
// of a cluster. h leads the cluster. New services get their copies one after the other, so that
// the leader and the network have the load of one.
func (s *Server) copying(ctx context.Context, c *catalog.ClusterView, h *hosted, seat uint64) error {
	st, err := h.group.Status(ctx)
	if err != nil {
		return err
	}
	down := s.down()
	for _, at := range st.Seats {
		if st.Heard[at.Replica] {
			continue // its replica runs, so no server knows a learner of this seat
		}
		if svc := c.Service(at.ID); at.ID != seat && svc != nil && svc.Late && !hasCopy(&st, at) && !down[svc.ServerID] {
			return fmt.Errorf("service %s of cluster %s on server %s gets its copy first", svc.Name, c.Name, svc.ServerName)
		}
	}
	return nil
}
