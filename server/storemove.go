package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// A store that gets another storage class moves to another part of its cluster. The operator suspends
// the cluster for that, so that subscribers settle what they hold. Safety rests on the seal alone:
//
//  1. The realm gives the store to its new part. From then on, no server accepts clients there before
//     the data has arrived.
//  2. An entry in the log of the old part seals the store. That part refuses all changes of the store
//     from then on, also if its leader has not heard of the move.
//  3. The leader of the new part asks the leader of the old part to save the sealed store into a file,
//     copies that file, and loads it. If it fails or stops, it or the next leader begins again.
//  4. The cluster can be resumed when all stores have arrived. Only then the old part deletes its
//     store: a suspended cluster takes no definition that deletes something.

// arrival is a store in an epoch of its new part. The next epoch may lack it.
type arrival struct {
	store uint64
	epoch uint16
}

// moveID names the load of a store that moves. The store has a new id after every move.
func moveID(store uint64) uint64 {
	sum := sha256.Sum256(binary.LittleEndian.AppendUint64([]byte("perdure store move "), store))
	return max(1, binary.LittleEndian.Uint64(sum[:]))
}

// arrived reports whether a store has the data that it had in another part, as a service of the new part
// knows. Before that, nobody can use it.
func (s *Server) arrived(ctx context.Context, h *hosted, st *catalog.StoreView) bool {
	if st.MovedFrom == 0 || s.knownArrived(st.ID, h.epoch) || s.realm.view().ClusterByID(st.MovedFrom) == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	found := false
	err := h.group.Do(ctx, func(cluster.Now) {
		before, _ := h.service.LoadBefore()
		it, ok := h.service.Store(st.ID)
		found = ok && (!it.Untouched() || h.service.LoadOf(st.ID) == moveID(st.ID) || before == moveID(st.ID))
	})
	if err == nil && found {
		h.log.Sync() // the old part deletes messages now that are far older than the last sync
		s.noteArrived(st.ID, h.epoch)
	}
	return err == nil && found
}

// arriving returns the error for clients of a store whose data has not arrived yet, or nil.
func (t *target) arriving(ctx context.Context) *fault.Fault {
	if t.store.MovedFrom == 0 || t.server.arrived(ctx, t.hosted, t.store) {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s is being copied to %s, because its storage class changes", t.store.Name, t.cluster.Name)
}

// storeMove is a question about a store that moves.
type storeMove struct {
	What    string `json:"what"`
	Cluster uint64 `json:"cluster,string"` // a part that the asked server leads
	Store   uint64 `json:"store,string"`   // its id there
	File    string `json:"file"`
	// Revision is the one in which the store moved. The old part adopts it, and deletes the store,
	// when the store has arrived.
	Revision uint64 `json:"revision"`
}

const (
	moveArrived = "arrived" // whether the new part has the data
	moveSeal    = "seal"    // seal the store of the old part
	moveSave    = "save"    // seal it, and save it into a file
	moveRemove  = "remove"  // delete that file
)

// storeMoved is the answer.
type storeMoved struct {
	Leads   bool   `json:"leads"`
	Arrived bool   `json:"arrived"`
	Gone    bool   `json:"gone"` // the old part does not have the store any more
	Sealed  bool   `json:"sealed"`
	Running bool   `json:"running"`        // the old part is not suspended
	Lineage uint64 `json:"lineage,string"` // of the sealed store
	File    string `json:"file"`
	Hash    string `json:"hash"`
	Why     string `json:"why"` // it was not sealed, or not saved
}

// storeMove answers a question about a store that moves.
func (s *Server) storeMove(ctx context.Context, m storeMove) (a storeMoved) {
	if m.What == moveRemove {
		s.states.Remove(m.File)
		return a
	}
	c := s.realm.view().ClusterByID(m.Cluster)
	h := s.leaderHere(m.Cluster)
	if c == nil || h == nil {
		return a
	}
	a.Leads = true
	if st := c.Store(m.Store); m.What == moveArrived {
		a.Arrived = st != nil && s.arrived(ctx, h, st)
		a.Why = s.copyFailure(m.Store)
		return a
	}
	if c.StateHash != "" {
		a.Why = "cluster " + c.Name + " was formed again, and is loading its saved messages"
		return a
	}
	name, err := s.sealStore(ctx, s.targetOf(c, h), m, &a)
	if err == nil && a.Sealed && m.What == moveSave {
		a.File = states.FileOfMove(c.Name, h.name, m.Store)
		a.Hash, err = s.states.SaveStore(ctx, s.stateTarget(c, h), a.File, name)
	}
	if err != nil {
		a.Why = plainError(err)
	}
	return a
}

// sealStore seals a store of the part that t leads, unless it is sealed or gone. It describes the store
// in a, and returns its name.
func (s *Server) sealStore(ctx context.Context, t *target, m storeMove, a *storeMoved) (name string, err error) {
	look := func(svc *service.Service) {
		st, ok := svc.Store(m.Store)
		a.Gone, a.Running = !ok && svc.Revision() >= m.Revision, !svc.Suspended()
		if ok {
			name, a.Sealed, a.Lineage = st.Name(), st.Sealed() != 0, svc.Lineage(t.place(), m.Store)
		}
	}
	if err := t.do(ctx, look); err != nil || a.Sealed || name == "" {
		return name, err
	}
	if err := t.reachLevel(ctx, store.LevelSeal, "the move of store "+name); err != nil {
		return "", err
	}
	if _, err := t.propose(ctx, store.AppendSeal(nil, m.Store, m.Revision)); err != nil {
		return "", err
	}
	s.logger.Info("store sealed for its new storage class", "store", name, "cluster", t.cluster.Name)
	s.streams.endStore(m.Store, fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s moves to another storage class; connect again", name))
	return name, t.do(ctx, look)
}

// askMover asks the leader of a part. The answer does not have Leads if no leader answers.
func (s *Server) askMover(ctx context.Context, c *catalog.ClusterView, m storeMove) (a storeMoved, server uint64) {
	m.Cluster = c.ID
	for id := range replicaServers(c) {
		// A deposed leader may answer, too. Its answer counts only if its log has something to show.
		switch got := s.storeMoveAt(ctx, id, m); {
		case got.Arrived || got.Gone || got.Sealed && got.Why == "":
			return got, id
		case got.Leads:
			a, server = got, id
		}
	}
	return a, server
}

func (s *Server) storeMoveAt(ctx context.Context, server uint64, m storeMove) (a storeMoved) {
	if m.What != moveSave {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, featurePatience)
		defer cancel()
	}
	a, _ = storeMoveCall.ask(ctx, s, server, m) // without an answer, a does not have Leads
	return a
}

// takeStores begins to copy the stores that have moved to a part, if h leads it. It does not wait.
func (r *reconciler) takeStores(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) {
	if c.StateHash != "" || r.server.startLoads.Refuses(c) != nil {
		return // the part's own saved state comes first: it may have the stores, with later messages
	}
	for i := range c.Stores {
		st := &c.Stores[i]
		if r.server.arrived(ctx, h, st) {
			continue
		}
		if !r.server.copyingStores.begin(st.ID) {
			return // its copy is under way
		}
		r.server.wg.Go(func() {
			err := r.server.takeStore(ctx, h, v.ClusterByID(st.MovedFrom), c, st)
			if err == nil {
				r.server.copyFailures.Delete(st.ID)
			} else {
				r.server.copyFailures.Store(st.ID, plainError(err))
			}
			r.server.copyingStores.end(st.ID)
			if err == nil {
				r.server.wakeReconciler.send() // there may be others
			}
			if err != nil && ctx.Err() == nil {
				r.server.logger.Warn("a store is not copied to its new storage class yet", "store", st.Name, "cluster", c.Name, "err", err)
			}
		})
		return // one load at a time
	}
}

// takeStore copies a store from the part that had it.
func (s *Server) takeStore(ctx context.Context, h *hosted, from, c *catalog.ClusterView, st *catalog.StoreView) error {
	if s.arrived(ctx, h, st) {
		return nil // the copy before this one has just ended
	}
	saved, server := s.askMover(ctx, from, storeMove{What: moveSave, Store: st.MovedID, Revision: st.CreatedRevision})
	switch {
	case !saved.Leads:
		return fmt.Errorf("cluster %s has no leader that answers", from.Name)
	case saved.Gone:
		s.noteArrived(st.ID, c.Epoch) // it has arrived long ago, and was never used
		return nil
	case saved.Hash == "":
		return errors.New(cmp.Or(saved.Why, "its leader did not save it"))
	case !saved.Sealed:
		srv, _ := s.realm.view().ServerByID(server)
		return fmt.Errorf("server %s leads %s, and runs an earlier release, which cannot seal the store; upgrade that server", srv.Name, from.Name)
	}
	file := saved.File
	if server != s.serverID() {
		file = states.FileOfMove(c.Name, h.name, st.ID)
		s.states.Remove(file)
		if err := s.fetchState(ctx, server, saved.File, saved.Hash, file); err != nil {
			return err
		}
		defer s.storeMoveAt(ctx, server, storeMove{What: moveRemove, File: saved.File})
	}
	defer s.states.Remove(file)
	defer s.occupied.begin(c.ID, "loaded")()
	if err := s.targetOf(c, h).reachLevel(ctx, store.LevelLineage, "the move of store "+st.Name); err != nil {
		return err
	}
	// A new part is not suspended yet, and may have other stores.
	if r, err := propose(ctx, h.group, store.AppendSuspend(nil, int64(c.Tuning.SuspendGrace))); err != nil || r.Code != store.OK {
		return cmp.Or(err, error(fault.OfResult(r)))
	}
	if err := s.states.LoadStore(ctx, s.stateTarget(c, h), file, moveID(st.ID), map[string]uint64{st.Name: saved.Lineage}); err != nil {
		return err
	}
	s.logger.Info("store copied to its new storage class", "store", st.Name, "from", from.Name, "cluster", c.Name)
	if !saved.Running || c.Suspended {
		return nil
	}
	// A leader that had not heard of the move has resumed the cluster. No operator will resume this part.
	if old, _ := s.askMover(ctx, from, storeMove{What: moveSeal, Store: st.MovedID, Revision: st.CreatedRevision}); !old.Running {
		return nil
	}
	_, err := propose(ctx, h.group, store.AppendResume(nil))
	return err
}

// arrivals returns a warning for each store that has not arrived in a part, if this server leads it.
func (s *Server) arrivals(ctx context.Context, c *catalog.ClusterView) (warnings []string) {
	for _, h := range s.of(c.ID) {
		if !h.leads() {
			continue
		}
		for i := range c.Stores {
			if st := &c.Stores[i]; !s.arrived(ctx, h, st) {
				text := fmt.Sprintf("store %s is being copied here, because its storage class changes; it cannot be used before", st.Name)
				if why := s.copyFailure(st.ID); why != "" {
					text += "; the last attempt failed: " + why
				}
				warnings = append(warnings, text)
			}
		}
	}
	return warnings
}

// departs reports whether a definition would delete a store of the service h, whose data has not arrived
// in another part of the cluster yet.
func (r *reconciler) departs(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) bool {
	for _, part := range v.Parts(c.Defined()) {
		for i := range part.Stores {
			st := &part.Stores[i]
			if st.MovedFrom != c.ID || r.server.knownArrived(st.ID, part.Epoch) {
				continue
			}
			has := false
			if err := h.group.Do(ctx, func(cluster.Now) { _, has = h.service.Store(st.MovedID) }); err != nil {
				return true
			}
			if !has {
				continue
			}
			if a, _ := r.server.askMover(ctx, part, storeMove{What: moveArrived, Store: st.ID}); !a.Arrived {
				return true
			}
		}
	}
	return false
}

// withDeparting returns a part with the stores that have left it, and are not known to have arrived. A part
// that is formed again begins with these, too. So it loads their messages, and their ids continue behind a fork.
func (s *Server) withDeparting(ctx context.Context, v *catalog.View, c *catalog.ClusterView) (*catalog.ClusterView, error) {
	kept := *c
	kept.Stores = slices.Clone(c.Stores)
	for _, part := range v.Parts(c.Defined()) {
		for _, st := range part.Stores {
			if st.MovedFrom != c.ID {
				continue
			}
			if a, _ := s.askMover(ctx, part, storeMove{What: moveArrived, Store: st.ID}); !a.Arrived {
				st.ID, st.Epochs = st.MovedID, st.Epochs+int64(part.Epoch) // at least as many as it had here
				kept.Stores = append(kept.Stores, st)
			}
		}
	}
	if len(kept.Stores) == len(c.Stores) {
		return c, nil
	}
	if old, err := s.cannotFork(ctx, c); err != nil || len(old) > 0 {
		return c, err // these servers could not seal the stores, so they would never leave
	}
	return &kept, nil
}

// awaitStores waits until all stores of a cluster have arrived in their parts. Shortly before ctx ends,
// it returns an error that names one that has not.
func (s *Server) awaitStores(ctx context.Context, name string) error {
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	for {
		late, why := s.lateStore(ctx, name)
		if late == nil {
			return nil
		}
		if !pause(ctx, realmRetry) { // poll, because the state of another server causes no event here
			if why != "" {
				why = "; the last attempt failed: " + why
			}
			return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s is being copied, because its storage class changes: repeat the command until it is done%s", late.Name, why)
		}
	}
}

// lateStore returns a store of a cluster that has not arrived in its part yet, or nil.
func (s *Server) lateStore(ctx context.Context, name string) (late *catalog.StoreView, why string) {
	v := s.realm.view()
	for _, part := range v.Parts(wholeName(v, name)) {
		for i := range part.Stores {
			st := &part.Stores[i]
			if st.MovedFrom == 0 || v.ClusterByID(st.MovedFrom) == nil {
				continue
			}
			if a, _ := s.askMover(ctx, part, storeMove{What: moveArrived, Store: st.ID}); !a.Arrived {
				return st, a.Why
			}
		}
	}
	return nil, ""
}

// refusesMoves returns why stores cannot get another storage class now, or nil if they can, or if none
// does.
func (s *Server) refusesMoves(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	moves := realm.ClassMoves(v.Realm, next)
	if f := s.disturbsMove(ctx, v, next, moves); f != nil || len(moves) == 0 {
		return f
	}
	refuse := func(format string, args ...any) *fault.Fault {
		f := fault.Newf(perdurepb.Reason_REASON_NOT_SUSPENDED, format, args...)
		f.Text = fmt.Sprintf("store %s gets another storage class, and is copied for that: %s", moves[0].Store, f.Text)
		return f
	}
	var parts []*catalog.ClusterView
	for _, m := range moves {
		_, was := v.Realm.Store(m.Store)
		_, is := next.Store(m.Store)
		if !slices.EqualFunc(was.Durables, is.Durables, func(a, b realm.Durable) bool { return a.Name == b.Name }) {
			return refuse("store %s also gets or loses durables; change these before or after that", m.Store)
		}
		if slices.ContainsFunc(moves, func(other realm.ClassMove) bool { return other.From == m.To }) {
			return refuse("another store leaves %s at the same time; change one after the other", m.To)
		}
		for _, name := range []string{m.From, m.To} {
			if c := v.Cluster(name); c != nil && !slices.Contains(parts, c) {
				parts = append(parts, c)
			}
		}
	}
	for _, d := range realm.Deletions(v.Realm, next) {
		if c := v.Cluster(d.Cluster); slices.Contains(parts, c) {
			return refuse("the definition also deletes %s; apply that before, on its own", d.Path)
		}
	}
	whole := parts[0].Defined()
	for _, name := range realm.Resizes(v.Realm, next) {
		if slices.Contains(parts, v.Cluster(name)) {
			return refuse("the services or the durability of cluster %s change, too; change these before or after that", whole)
		}
	}
	if f := s.lackLevel(ctx, uint32(store.LevelSeal), replicaServers(parts[0]), "giving store "+moves[0].Store+" another storage class"); f != nil {
		return f
	}
	leaders := s.askLeaders(ctx, v, func(c *catalog.ClusterView) bool { return slices.Contains(parts, c) })
	for _, c := range parts {
		switch st, ok := leaders[c.ID]; {
		case !ok:
			return refuse("%s has no leader that answers", c.Name)
		case !st.Suspended:
			return refuse("run perdure cluster suspend %s, then apply the definition, and run perdure cluster resume %[1]s", whole)
		case st.Revision < v.Revision:
			return refuse("%s has not adopted revision %d yet, because it is suspended; run perdure cluster resume %s, suspend it again, and apply the definition then", c.Name, v.Revision, whole)
		}
	}
	return nil
}

// disturbsMove refuses a definition that changes the class or the durables of a store whose last move is
// not complete. The old part would delete data that has arrived nowhere, or the copy would not fit.
func (s *Server) disturbsMove(ctx context.Context, v *catalog.View, next *realm.Realm, moves []realm.ClassMove) *fault.Fault {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for _, st := range c.Stores {
			_, is := next.Store(st.Name)
			if is == nil || v.ClusterByID(st.MovedFrom) == nil {
				continue
			}
			same := slices.EqualFunc(st.Durables, is.Durables, func(a catalog.DurableView, b realm.Durable) bool { return a.Name == b.Name })
			if same && !slices.ContainsFunc(moves, func(m realm.ClassMove) bool { return m.Store == st.Name }) {
				continue
			}
			if a, _ := s.askMover(ctx, c, storeMove{What: moveArrived, Store: st.ID}); a.Arrived {
				continue
			}
			if old, _ := s.askMover(ctx, v.ClusterByID(st.MovedFrom), storeMove{What: moveSeal, Store: st.MovedID, Revision: st.CreatedRevision}); !old.Gone {
				return stillCopied(st.Name)
			}
		}
	}
	return nil
}

func stillCopied(store string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s is still being copied, because its storage class changed; apply the definition again after that", store)
}

// emptied reports whether a cluster is a part whose last store has moved to another part. The next
// definition deletes it.
func emptied(c *catalog.ClusterView) bool { return c.PartOf != "" && len(c.Stores) == 0 }

// sealsLost reports whether stores have left a part in a revision, and its log has sealed them all. If the
// part is suspended, it deletes them when it is resumed, and adopts the revision then.
func (s *Server) sealsLost(ctx context.Context, v *catalog.View, part *catalog.ClusterView, revision uint64) (lost bool) {
	for _, c := range v.Parts(part.Defined()) {
		for _, st := range c.Stores {
			if st.MovedFrom != part.ID || st.CreatedRevision != revision {
				continue
			}
			if a, _ := s.askMover(ctx, part, storeMove{What: moveSeal, Store: st.MovedID, Revision: revision}); !a.Sealed && !a.Gone {
				return false
			}
			lost = true
		}
	}
	return lost
}

// endStreams ends the streams of clients that use a store of another part, so that they find its new
// leader.
func (r *reconciler) endStreams(v *catalog.View, c *catalog.ClusterView) {
	for _, part := range v.Parts(c.Defined()) {
		for _, st := range part.Stores {
			if st.MovedFrom == c.ID {
				f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s has moved to %s", st.Name, part.Name)
				f.Leader = r.server.leader(part)
				r.server.streams.endStore(st.MovedID, f)
			}
		}
	}
}

// movesLater returns a warning if a definition cannot be applied now, because stores get another storage
// class.
func (s *Server) movesLater(ctx context.Context, v *catalog.View, next *realm.Realm) []realm.Problem {
	f := s.refusesMoves(ctx, v, next)
	if f == nil {
		return nil
	}
	return []realm.Problem{{Path: "clusters", Warning: true, Message: "it cannot be applied now: " + f.Text}}
}

// knownArrived reports whether this server has learnt that a store has arrived in an epoch of its new part.
func (s *Server) knownArrived(store uint64, epoch uint16) bool {
	_, known := s.arrivedStores.Load(arrival{store, epoch})
	return known
}

// noteArrived records that a store has arrived.
func (s *Server) noteArrived(store uint64, epoch uint16) {
	s.arrivedStores.Store(arrival{store, epoch}, true)
}

// copyFailure returns why the last attempt to copy a store has failed, or "".
func (s *Server) copyFailure(store uint64) string {
	if why, failed := s.copyFailures.Load(store); failed {
		return why.(string)
	}
	return ""
}
