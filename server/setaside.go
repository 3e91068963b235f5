package server

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// A realm group that was formed again may have lost revisions. Then the definition lacks clusters,
// services, stores or durables that nobody has deleted. A server tells the two cases apart by the
// revision that the data itself has applied. If the realm's history has that revision, the realm
// knew the data, and its log has recorded the deletion. Otherwise the server saves the messages into
// its state directory before it follows the definition. Only an operator deletes such a file.

// leftover is a copy that no service of the realm has any more.
type leftover struct {
	cluster    *catalog.ClusterView // as this server knew it last
	service    string
	durability realm.Durability
	copy       uint64
}

// retireService deletes the copy of a service that the realm does not have any more.
func (r *reconciler) retireService(v *catalog.View, h *hosted) {
	r.retire(v, leftover{h.known, h.name, h.durability, h.copy})
}

// retire deletes a leftover. In a realm that was formed again, that takes a while: see retireAll.
func (r *reconciler) retire(v *catalog.View, l leftover) {
	if !v.Forced() {
		err := r.server.removeCopy(l)
		if err == nil {
			return
		}
		r.server.logger.Error("the copy of a removed service is still here", "cluster", l.cluster.Name, "service", l.service, "err", err)
	}
	r.leftovers.Store(l.copy, l)
}

// retireAll deletes the leftovers in the background, and sets their messages aside if necessary. It
// tries again in each pass.
func (r *reconciler) retireAll(ctx context.Context, v *catalog.View) {
	var all []leftover
	for _, l := range r.leftovers.Range {
		all = append(all, l.(leftover))
	}
	if len(all) == 0 || !r.retiring.CompareAndSwap(false, true) {
		return
	}
	r.server.wg.Go(func() {
		defer r.retiring.Store(false)
		for _, l := range all {
			if !r.server.saving.begin(l.cluster.ID) {
				continue // sweep may work on the same copy
			}
			err := r.server.saveIfLost(ctx, v, l)
			if err == nil {
				err = r.server.removeCopy(l)
			}
			r.server.saving.end(l.cluster.ID)
			if err == nil {
				r.leftovers.Delete(l.copy)
				r.unretired.Delete(l.copy)
				continue
			}
			text := fmt.Sprintf("server %s keeps a copy of cluster %s that the definition lacks, because it cannot set the copy aside: %v", r.server.config.Name, l.cluster.Name, plainError(err))
			if was, _ := r.unretired.Swap(l.copy, text); was != text && ctx.Err() == nil {
				r.server.logger.Warn("a copy that the definition lacks is not set aside yet", "cluster", l.cluster.Name, "service", l.service, "err", err)
			}
		}
	})
}

// removeCopy deletes a leftover, and the record of its seat.
func (s *Server) removeCopy(l leftover) error {
	if err := s.engines.remove(l.durability, l.copy); err != nil {
		return err
	}
	c, seat := s.realm.view().ClusterByID(l.cluster.ID), s.seatOf(l.copy)
	if c == nil || c.Service(seat) == nil { // otherwise a later replica has the seat
		if err := s.seats.take(l.cluster.ID, seat, 0); err != nil {
			return err
		}
	}
	s.logger.Info("service removed", "cluster", l.cluster.Name, "service", l.service)
	return nil
}

// saveIfLost sets the messages of a leftover aside, unless the realm's log has recorded its end.
func (s *Server) saveIfLost(ctx context.Context, v *catalog.View, l leftover) error {
	if !v.Forced() {
		return nil
	}
	if there, err := s.engines.exists(l.durability, l.copy); err != nil || !there {
		return err
	}
	log, err := s.engines.log(l.durability, l.copy)
	if err != nil {
		return err
	}
	if last, err := log.LastIndex(); err != nil || last == 0 {
		return err
	}
	h := &hosted{cluster: l.cluster.ID, id: log.Copy().ReplicaID, name: l.service, durability: l.durability, copy: l.copy}
	return s.alone(ctx, l.cluster, h, func(h *hosted) error {
		var have uint64
		var stores []store.StoreStats
		if err := h.group.Do(ctx, func(cluster.Now) { have, stores = h.service.Revision(), h.service.Stats() }); err != nil {
			return err
		}
		if !slices.ContainsFunc(stores, func(st store.StoreStats) bool { return st.Messages > 0 }) {
			return nil
		}
		// A cluster also gets other replicas when it is formed again, which needs no revision. So if
		// the cluster still exists, the history must also continue after the copy's revision.
		revisions := []uint64{have}
		if v.ClusterByID(l.cluster.ID) != nil && have < v.Revision {
			revisions = append(revisions, have+1)
		}
		recorded, err := s.realm.recorded(ctx, v, revisions...)
		if err != nil || recorded && !v.NeverDefined(l.cluster.ID) {
			return err
		}
		return s.setAside(ctx, l.cluster, h, have, nil)
	})
}

// setAside saves stores of a service that has applied a lost revision. Without names, it saves all.
func (s *Server) setAside(ctx context.Context, c *catalog.ClusterView, h *hosted, revision uint64, stores []string) error {
	id := fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, h.copy, h.id, revision, stores)))
	file, err := s.states.SetAside(ctx, s.stateTarget(c, h), id, stores)
	if err == nil {
		s.logger.Warn("the realm has lost the revision that a service had; its messages are set aside, see perdure status", "cluster", c.Name, "service", h.name, "revision", revision, "file", file)
	}
	return err
}

// threatened are the stores with messages that a definition may delete, by name. A store that the
// definition lacks has the id of its last message, and the others have 0.
type threatened map[string]message.ID

// threatenedBy compares the stores of a service with a definition.
func threatenedBy(c *catalog.ClusterView, stores []store.StoreStats) threatened {
	found := threatened{}
	for _, st := range stores {
		switch defined := c.Store(st.ID); {
		case st.Messages == 0:
		case defined == nil:
			found[st.Name] = st.LastID
		case mayDiscard(defined, &st):
			found[st.Name] = 0
		}
	}
	return found
}

// mayDiscard reports whether the definition of a store lacks something that keeps messages, or has
// a limit that deletes them. The store may have had a wider limit.
func mayDiscard(defined *catalog.StoreView, st *store.StoreStats) bool {
	return st.Retained > 0 || slices.ContainsFunc(st.Durables, func(d store.DurableStats) bool {
		now := defined.Durable(d.Name)
		if d.Dynamic || d.Pending == 0 {
			return false
		}
		return now == nil || now.ID != d.ID || now.MessageTTL != 0 || now.MessageLimit != 0 || now.ByteLimit != 0
	})
}

// savesFirst reports whether a definition must wait, because the cluster has a lost revision and
// its messages are not set aside yet. h leads the cluster, and has applied the revision have.
func (r *reconciler) savesFirst(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView, have uint64) bool {
	if have == 0 || have+1 == v.Revision || !v.Forced() {
		return false
	}
	recorded, err := r.server.realm.recorded(ctx, v, have)
	if err != nil || recorded {
		return err != nil
	}
	var stores []store.StoreStats
	if err := h.group.Do(ctx, func(cluster.Now) { stores = h.service.Stats() }); err != nil {
		return true
	}
	for _, st := range stores {
		if c.Store(st.ID) == nil {
			r.server.streams.endStore(st.ID, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "the realm was formed again, and its definition lacks store %s; see perdure status", st.Name))
		}
	}
	// A message that was on its way may have arrived during the save. Then the ids differ.
	want := threatenedBy(c, stores)
	if saved := h.saved.Load(); len(want) == 0 || saved != nil && saved.revision == have && saved.covers(want) {
		return false
	}
	if r.server.saving.begin(c.ID) {
		r.server.wg.Go(func() {
			err := r.server.setAside(ctx, c, h, have, slices.Sorted(maps.Keys(want)))
			h.saved.Store(&savedStores{have, want, err})
			if r.server.saving.end(c.ID); err == nil {
				r.server.wakeReconciler.send()
			}
		})
	}
	return true
}

// savedStores is the outcome of a leader's attempt to set stores aside.
type savedStores struct {
	revision uint64
	stores   threatened
	err      error
}

// covers reports whether the file has these stores.
func (s *savedStores) covers(want threatened) bool {
	for name, last := range want {
		if have, ok := s.stores[name]; !ok || have != last {
			return false
		}
	}
	return s.err == nil
}

// problems returns why the definition waits, if the attempt has failed. s may be nil.
func (s *savedStores) problems() []string {
	if s == nil || s.err == nil || errors.Is(s.err, context.Canceled) {
		return nil
	}
	return []string{"the definition waits, because it may delete messages that are not set aside yet: " + plainError(s.err)}
}

// addSetAside adds the files of clusters that the definition lacks to a status, and the copies that
// are not in a file yet.
func (s *Server) addSetAside(r *perdurepb.StatusResponse, v *catalog.View, old map[string][]states.OldState) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if v.Cluster(name) != nil {
			continue
		}
		for _, f := range old[name] {
			state := s.oldState(name, f)
			r.SetAside = append(r.SetAside, state)
			if f.SetAside {
				r.Warnings = append(r.Warnings, fmt.Sprintf("server %s keeps %d messages of cluster %s, which the definition lacks, in %s of its state directory: apply a definition with the stores %s; then %s",
					s.config.Name, f.Messages, name, f.File, strings.Join(state.Stores, ", "), s.waysBack(name, f.File)))
			}
		}
	}
	r.Warnings = append(r.Warnings, s.reconciler.keptCopies()...)
	slices.Sort(r.Warnings)
}

func (s *Server) oldState(part string, f states.OldState) *perdurepb.OldState {
	return &perdurepb.OldState{File: f.File, Bytes: f.Bytes, Messages: f.Messages, SetAside: f.SetAside, Cluster: part, Stores: s.states.StoresOf(f.File)}
}

// waysBack says what an operator can do with a file that was set aside.
func (s *Server) waysBack(part, file string) string {
	name, _, _ := strings.Cut(part, "/")
	return fmt.Sprintf("perdure cluster load %s --from-server %s %s loads them in place of what their stores have, perdure state export shows them, perdure cluster discard %s deletes them",
		name, s.config.Name, file, name)
}

// keptCopies says why this server still has copies that the definition lacks.
func (r *reconciler) keptCopies() (warnings []string) {
	for _, text := range r.unretired.Range {
		warnings = append(warnings, text.(string))
	}
	return warnings
}
