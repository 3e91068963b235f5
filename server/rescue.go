package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// Before a dead cluster is formed again, the server of its most advanced replica saves the
// state for the next epoch. The replica may know only of some of its entries that they were
// committed, so it runs alone for that time and applies its whole log.

// aloneEpoch is the epoch of a replica that runs alone. No replica sends messages with it,
// so none reach this one.
const aloneEpoch = math.MaxUint16

// rescue asks for the state of a service.
type rescue struct {
	Cluster uint64 `json:"cluster,string"`
	Epoch   uint16 `json:"epoch"` // that ends
	Seat    uint64 `json:"seat,string"`
	// End only ends the replica.
	End bool `json:"end,omitempty"`
	// Doubt says that a later leader may have replaced the entries after Held: see doubt.go.
	Doubt bool   `json:"doubt,omitempty"`
	Held  uint64 `json:"held,omitempty,string"`
}

// rescued is the answer.
type rescued struct {
	StateHash string `json:"state_hash"`
	// File has the state in the state directory of the server. It is empty if the file was
	// saved for an earlier epoch.
	File      string `json:"file,omitempty"`
	Suspended bool   `json:"suspended,omitempty"` // the cluster was
	// Damaged says why the state can never be saved. After any other error it may be saved
	// later.
	Damaged string `json:"damaged,omitempty"`
}

// endReplicas has the replicas of a cluster end for good, so that none of them confirms
// anything that the next epoch will not have. It returns what their servers say after that.
func (s *Server) endReplicas(ctx context.Context, c *catalog.ClusterView, missing []uint64) (map[uint64]member, error) {
	ctx, cancel := context.WithTimeout(ctx, readmitPatience)
	defer cancel()
	there := slices.DeleteFunc(c.All(), func(svc catalog.ServiceView) bool { return slices.Contains(missing, svc.ReplicaID) })
	for _, svc := range there {
		if _, err := rescueCall.ask(ctx, s, svc.ServerID, rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: svc.ReplicaID, End: true}); err != nil {
			return nil, fmt.Errorf("service %s: %w", svc.Name, err)
		}
	}
	members := s.askMembers(ctx, c)
	for _, svc := range there {
		if !members[svc.ReplicaID].Lost {
			return nil, fmt.Errorf("service %s has not ended its replica yet", svc.Name)
		}
	}
	return members, nil
}

// askForState has the state of a service saved into the state directory of its server.
func (s *Server) askForState(ctx context.Context, c *catalog.ClusterView, members map[uint64]member, source member) (rescued, error) {
	m := rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: source.Seat}
	m.Held, m.Doubt = heldByMajority(c, members, source)
	return rescueCall.ask(ctx, s, c.Service(m.Seat).ServerID, m)
}

// onRescue answers a server that has a cluster formed again.
func (s *Server) onRescue(ctx context.Context, m rescue) (rescued, error) {
	c := s.realm.view().ClusterByID(m.Cluster)
	if c == nil || c.Epoch != m.Epoch || c.Service(m.Seat) == nil {
		return rescued{}, fmt.Errorf("server %s does not know service %d of cluster %d in epoch %d", s.config.Name, m.Seat, m.Cluster, m.Epoch)
	}
	h, err := s.reconciler.end(ctx, c, m.Seat)
	if err != nil {
		return rescued{}, err
	}
	if m.End {
		return rescued{}, nil
	}
	if !s.saving.begin(c.ID) {
		return rescued{}, fmt.Errorf("server %s is already saving the state of cluster %s", s.config.Name, c.Name)
	}
	defer s.saving.end(c.ID)
	saved := rescued{StateHash: c.StateHash, Suspended: c.Suspended}
	ending, err := s.lastPlace(ctx, c)
	if err != nil {
		return rescued{}, err
	}
	m.Doubt = m.Doubt && ending != nil // an earlier release cannot load a state with forks
	err = s.aloneFor(ctx, c, h, m, func(h *hosted) error {
		// If the present epoch has not loaded its state yet, the next one begins with that.
		began, err := began(ctx, c, h)
		if err != nil || !began {
			return err
		}
		stores := 0
		if err := h.group.Do(ctx, func(cluster.Now) {
			stores, saved.Suspended = len(h.service.Stats()), h.service.Suspended()
		}); err != nil || stores == 0 { // without stores there is nothing to save
			return err
		}
		saved.File = states.FileOfEpoch(c.Name, h.name, c.Epoch+1)
		t := s.stateTarget(c, h)
		t.Ending = ending
		saved.StateHash, err = s.states.SaveLast(ctx, t, saved.File)
		return err
	})
	if errors.Is(err, cluster.ErrMayHaveForgotten) { // so is damaged data
		return rescued{Damaged: err.Error()}, nil
	}
	if err != nil {
		return rescued{}, err
	}
	return saved, nil
}

// alone calls f with a service that does not run otherwise. It has applied all entries of its
// log.
func (s *Server) alone(ctx context.Context, c *catalog.ClusterView, h *hosted, f func(*hosted) error) error {
	return s.aloneFor(ctx, c, h, rescue{}, f)
}

// aloneFor is alone for a request that may doubt the end of the log.
func (s *Server) aloneFor(ctx context.Context, c *catalog.ClusterView, h *hosted, m rescue, f func(*hosted) error) error {
	log, err := s.engines.log(h.durability, h.copy)
	if err != nil {
		return err
	}
	svc := service.New()
	machine := &doubting{Service: svc, cluster: c, place: s.targetOf(c, h).place()}
	if m.Doubt {
		if machine.entries, err = doubtful(c, m.Seat, log, m.Held); err != nil {
			return err
		}
	}
	svc.OnLead, svc.OnSuspend = func() {}, func(bool) {}
	g, err := cluster.StartGroup[store.Result](s.host, cluster.GroupConfig{
		Options: cluster.Options{
			Group: c.ID, Epoch: aloneEpoch, ID: h.id, Seed: s.incarnation, Tick: c.Tuning.Tick,
			HeartbeatTicks: ticks(c.Tuning.Heartbeat, c.Tuning.Tick), ElectionTicks: ticks(c.Tuning.ElectionTimeout, c.Tuning.Tick),
			Space: log.Space, Alone: true,
		},
		Name: c.Name, Members: []cluster.Member{{Replica: h.id, Server: s.serverID()}},
		OnVoters: func() {}, OnFail: func(error) {},
	}, log, machine, svc)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // its log is not used again
	if err := awaitAlone(ctx, g); err != nil {
		return errors.Join(err, g.Err())
	}
	if err := g.Do(ctx, func(cluster.Now) { svc.EndDoubt() }); err != nil {
		return err
	}
	alone := *h
	alone.group, alone.service, alone.progress = g, svc, new(progress)
	return f(&alone)
}

// end ends the replica of a service for good, and returns the service. If its cluster gets a
// leader after all, the service returns with a new replica.
func (r *reconciler) end(ctx context.Context, c *catalog.ClusterView, seat uint64) (*hosted, error) {
	ctx, cancel := context.WithTimeout(ctx, readmitPatience)
	defer cancel()
	for {
		h := r.server.at(c.ID, seat)
		if h == nil {
			return nil, fmt.Errorf("server %s has no replica %d of cluster %s", r.server.config.Name, seat, c.Name)
		}
		if h.lost() {
			return h, nil
		}
		if h.group != nil {
			if err := h.log.GiveUp(); err != nil {
				return nil, err
			}
		}
		r.server.wakeReconciler.send()
		if !pause(ctx, pollEvery) {
			return nil, context.Cause(ctx)
		}
	}
}

// sweep deletes the copies from earlier epochs of a cluster, once the cluster has the
// content with which its present epoch begins.
func (r *reconciler) sweep(ctx context.Context, v *catalog.View, list []*hosted) {
	for _, h := range list {
		c := v.ClusterByID(h.cluster)
		if c.Epoch == 0 || c.StateHash != "" || !h.running() {
			continue
		}
		if !r.server.saving.begin(c.ID) {
			continue // it is being done; a replica may get the number of a copy that is deleted now
		}
		old := map[realm.Durability][]uint64{} // which may have changed since
		for d := range engineModes {
			if ids := r.server.outdated(d, c); len(ids) > 0 {
				old[d] = ids
			}
		}
		if len(old) == 0 {
			r.server.saving.end(c.ID)
			continue
		}
		r.server.wg.Go(func() {
			defer r.server.saving.end(c.ID)
			for d, ids := range old {
				was := *h
				was.durability = d
				for _, id := range ids {
					if err := r.server.discard(ctx, v, c, &was, id); err != nil {
						r.server.logger.Error("a copy from an earlier epoch was not removed", "cluster", c.Name, "service", h.name, "err", err)
					}
				}
			}
		})
	}
}

// outdated returns the copies of a cluster that no service has any more. A server that has
// just started may know only an earlier view of the realm, so it keeps the copies of later
// services. The realm assigns ascending ids.
func (s *Server) outdated(d realm.Durability, c *catalog.ClusterView) []uint64 {
	old := s.engines.of(d, c.ID) // before the seats are read: a seat is taken before its copy is made
	newest := uint64(0)
	for _, svc := range c.All() {
		newest = max(newest, svc.ReplicaID)
	}
	present := func(seat uint64) bool { return seat > newest || c.Service(seat) != nil }
	taken := s.seats.of(c.ID)
	return slices.DeleteFunc(old, func(id uint64) bool {
		for seat, replica := range taken {
			if present(seat) && id == copyID(c.ID, replica) {
				return true
			}
		}
		first := id & 0xffff // the copy may be that of the first replica in a seat
		return taken[first] == 0 && !cluster.AssignedByGroup(first) && present(first)
	})
}

// discard deletes a copy from an earlier epoch. If the service was missing when the present
// epoch began, the copy may have messages that the cluster has lost, so its state is saved
// first. The same holds if the realm has lost the copy's revision.
func (s *Server) discard(ctx context.Context, v *catalog.View, c *catalog.ClusterView, h *hosted, copyID uint64) error {
	if _, last, _ := s.engines.position(h.durability, copyID); last > 0 && h.late {
		log, err := s.engines.log(h.durability, copyID)
		if err != nil {
			return err
		}
		if h.reader.Load() && log.GaveUp() {
			// A read replica is never there when a group begins. This one was not missing.
			return s.engines.remove(h.durability, copyID)
		}
		old := *h
		old.copy, old.id = copyID, log.Copy().ReplicaID
		file := states.FileSetAside(c.Name, h.name, c.Epoch)
		if err := s.alone(ctx, c, &old, func(h *hosted) error {
			_, err := s.states.SaveLast(ctx, s.stateTarget(c, h), file)
			return err
		}); err != nil {
			return fmt.Errorf("its state is not set aside: %w", err)
		}
		s.logger.Warn("this service was missing when its cluster was formed again; its state is set aside, and may have messages that the cluster has lost", "cluster", c.Name, "service", h.name, "file", file)
	} else if err := s.saveIfLost(ctx, v, leftover{c, h.name, h.durability, copyID}); err != nil {
		return fmt.Errorf("its state is not set aside: %w", err)
	}
	return s.engines.remove(h.durability, copyID)
}

// begin records in the realm that a cluster has the state with which its epoch begins. From
// then on its next leaders need not look for that state, and the copies from earlier epochs
// are not needed any more.
func (r *reconciler) begin(ctx context.Context, v *catalog.View, list []*hosted) {
	for _, h := range list {
		c := v.ClusterByID(h.cluster)
		if c.StateHash == "" || !h.leads() {
			continue
		}
		has, err := began(ctx, c, h)
		if err == nil && !has { // a cluster without stores loads nothing, and only sets the state aside
			err = h.group.Do(ctx, func(cluster.Now) { has = len(h.service.Totals()) == 0 })
			has = has && r.server.startLoads.Refuses(c) == nil
		}
		if err != nil || !has || h.suspended.Load() && !c.Suspended {
			continue
		}
		result, err := r.server.realm.submit(ctx, catalog.Begun{Cluster: c.ID, Epoch: c.Epoch}.Encode(), true)
		if err != nil || result.Code != catalog.OK {
			r.server.logger.Warn("the realm does not know yet that the cluster has its state again", "cluster", c.Name, "result", result.String(), "err", err)
		}
	}
}

// began reports whether a cluster has the content with which its epoch begins, as far as
// the service h has applied it.
func began(ctx context.Context, c *catalog.ClusterView, h *hosted) (loaded bool, err error) {
	err = h.group.Do(ctx, func(cluster.Now) { loaded = c.StateHash == "" || h.service.LastLoad() != 0 })
	return loaded, err
}
