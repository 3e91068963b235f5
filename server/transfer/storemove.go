package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/server/submit"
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

// MoveQuestion is a question about a store that moves.
type MoveQuestion struct {
	What    string `json:"what"`
	Cluster uint64 `json:"cluster,string"` // a part that the asked server leads
	Store   uint64 `json:"store,string"`   // its id there
	File    string `json:"file"`
	// Revision is the one in which the store moved. The old part adopts it, and deletes the store,
	// when the store has arrived.
	Revision uint64 `json:"revision"`
}

const (
	MoveArrived = "arrived" // whether the new part has the data
	MoveSeal    = "seal"    // seal the store of the old part
	moveSave    = "save"    // seal it, and save it into a file
	moveRemove  = "remove"  // delete that file
)

// moveAnswer is the answer.
type moveAnswer struct {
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

// answerMove answers a question about a store that moves.
func (tr *Transfer) answerMove(ctx context.Context, m MoveQuestion) (a moveAnswer) {
	if m.What == moveRemove {
		tr.States.Remove(m.File)
		return a
	}
	c := tr.Realm.View().ClusterByID(m.Cluster)
	h := tr.Services.LeaderHere(m.Cluster)
	if c == nil || h == nil {
		return a
	}
	a.Leads = true
	if st := c.Store(m.Store); m.What == MoveArrived {
		a.Arrived = st != nil && tr.Services.Arrived(ctx, h, st)
		a.Why = tr.copyFailure(m.Store)
		return a
	}
	if c.StateHash != "" {
		a.Why = "cluster " + c.Name + " was formed again, and is loading its saved messages"
		return a
	}
	name, err := tr.sealStore(ctx, tr.Finder.TargetOf(c, h), m, &a)
	if err == nil && a.Sealed && m.What == moveSave {
		a.File = states.FileOfMove(c.Name, h.Name, m.Store)
		a.Hash, err = tr.States.SaveStore(ctx, tr.StateTarget(c, h), a.File, name)
	}
	if err != nil {
		a.Why = fault.Plain(err)
	}
	return a
}

// sealStore seals a store of the part that t leads, unless it is sealed or gone. It describes the store
// in a, and returns its name.
func (tr *Transfer) sealStore(ctx context.Context, t *route.Target, m MoveQuestion, a *moveAnswer) (name string, err error) {
	look := func(svc *service.Service) {
		st, ok := svc.Store(m.Store)
		a.Gone, a.Running = !ok && svc.Revision() >= m.Revision, !svc.Suspended()
		if ok {
			name, a.Sealed, a.Lineage = st.Name(), st.Sealed() != 0, svc.Lineage(t.Place(), m.Store)
		}
	}
	if err := t.Do(ctx, look); err != nil || a.Sealed || name == "" {
		return name, err
	}
	if err := t.ReachLevel(ctx, store.LevelSeal, "the move of store "+name); err != nil {
		return "", err
	}
	if _, err := t.Propose(ctx, store.AppendSeal(nil, m.Store, m.Revision)); err != nil {
		return "", err
	}
	tr.Process.Logger.Info("store sealed for its new storage class", "store", name, "cluster", t.Cluster.Name)
	tr.Streams.EndStore(m.Store, fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s moves to another storage class; connect again", name))
	return name, t.Do(ctx, look)
}

// AskMover asks the leader of a part. The answer does not have Leads if no leader answers.
func (tr *Transfer) AskMover(ctx context.Context, c *catalog.ClusterView, m MoveQuestion) (a moveAnswer, server uint64) {
	m.Cluster = c.ID
	for id := range c.ReplicaServers() {
		// A deposed leader may answer, too. Its answer counts only if its log has something to show.
		switch got := tr.storeMoveAt(ctx, id, m); {
		case got.Arrived || got.Gone || got.Sealed && got.Why == "":
			return got, id
		case got.Leads:
			a, server = got, id
		}
	}
	return a, server
}

func (tr *Transfer) storeMoveAt(ctx context.Context, server uint64, m MoveQuestion) (a moveAnswer) {
	if m.What != moveSave {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, peers.AskTimeout)
		defer cancel()
	}
	a, _ = storeMoveCall.Ask(ctx, tr.Peers, server, m) // without an answer, a does not have Leads
	return a
}

// TakeStores begins to copy the stores that have moved to a part, if h leads it. It does not wait.
func (tr *Transfer) TakeStores(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) {
	if c.StateHash != "" || tr.StartLoads.Refuses(c) != nil {
		return // the part's own saved state comes first: it may have the stores, with later messages
	}
	for i := range c.Stores {
		st := &c.Stores[i]
		if tr.Services.Arrived(ctx, h, st) {
			continue
		}
		if !tr.CopyingStores.Begin(st.ID) {
			return // its copy is under way
		}
		tr.Process.Go(func() {
			err := tr.takeStore(ctx, h, v.ClusterByID(st.MovedFrom), c, st)
			if err == nil {
				tr.copyFailures.Delete(st.ID)
			} else {
				tr.copyFailures.Store(st.ID, fault.Plain(err))
			}
			tr.CopyingStores.End(st.ID)
			if err == nil {
				tr.WakeReconciler.Send() // there may be others
			}
			if err != nil && ctx.Err() == nil {
				tr.Process.Logger.Warn("a store is not copied to its new storage class yet", "store", st.Name, "cluster", c.Name, "err", err)
			}
		})
		return // one load at a time
	}
}

// takeStore copies a store from the part that had it.
func (tr *Transfer) takeStore(ctx context.Context, h *hosted.Service, from, c *catalog.ClusterView, st *catalog.StoreView) error {
	if tr.Services.Arrived(ctx, h, st) {
		return nil // the copy before this one has just ended
	}
	saved, server := tr.AskMover(ctx, from, MoveQuestion{What: moveSave, Store: st.MovedID, Revision: st.CreatedRevision})
	switch {
	case !saved.Leads:
		return fmt.Errorf("cluster %s has no leader that answers", from.Name)
	case saved.Gone:
		tr.Services.NoteArrived(st.ID, c.Epoch) // it has arrived long ago, and was never used
		return nil
	case saved.Hash == "":
		return errors.New(cmp.Or(saved.Why, "its leader did not save it"))
	case !saved.Sealed:
		srv, _ := tr.Realm.View().ServerByID(server)
		return fmt.Errorf("server %s leads %s, and runs an earlier release, which cannot seal the store; upgrade that server", srv.Name, from.Name)
	}
	file := saved.File
	if server != tr.Process.ServerID() {
		file = states.FileOfMove(c.Name, h.Name, st.ID)
		tr.States.Remove(file)
		if err := tr.FetchState(ctx, server, saved.File, saved.Hash, file); err != nil {
			return err
		}
		defer tr.storeMoveAt(ctx, server, MoveQuestion{What: moveRemove, File: saved.File})
	}
	defer tr.States.Remove(file)
	defer tr.Services.Occupied.Begin(c.ID, "loaded")()
	if err := tr.Finder.TargetOf(c, h).ReachLevel(ctx, store.LevelLineage, "the move of store "+st.Name); err != nil {
		return err
	}
	// A new part is not suspended yet, and may have other stores.
	if r, err := submit.One(ctx, h.Group, store.AppendSuspend(nil, int64(c.Tuning.SuspendGrace))); err != nil || r.Code != store.OK {
		return cmp.Or(err, error(fault.OfResult(r)))
	}
	if err := tr.States.LoadStore(ctx, tr.StateTarget(c, h), file, hosted.MoveID(st.ID), map[string]uint64{st.Name: saved.Lineage}); err != nil {
		return err
	}
	tr.Process.Logger.Info("store copied to its new storage class", "store", st.Name, "from", from.Name, "cluster", c.Name)
	if !saved.Running || c.Suspended {
		return nil
	}
	// A leader that had not heard of the move has resumed the cluster. No operator will resume this part.
	if old, _ := tr.AskMover(ctx, from, MoveQuestion{What: MoveSeal, Store: st.MovedID, Revision: st.CreatedRevision}); !old.Running {
		return nil
	}
	_, err := submit.One(ctx, h.Group, store.AppendResume(nil))
	return err
}

// Arrivals returns a warning for each store that has not arrived in a part, if this server leads it.
func (tr *Transfer) Arrivals(ctx context.Context, c *catalog.ClusterView) (warnings []string) {
	for _, h := range tr.Services.Of(c.ID) {
		if !h.Leads() {
			continue
		}
		for i := range c.Stores {
			if st := &c.Stores[i]; !tr.Services.Arrived(ctx, h, st) {
				text := fmt.Sprintf("store %s is being copied here, because its storage class changes; it cannot be used before", st.Name)
				if why := tr.copyFailure(st.ID); why != "" {
					text += "; the last attempt failed: " + why
				}
				warnings = append(warnings, text)
			}
		}
	}
	return warnings
}

// Departs reports whether a definition would delete a store of the service h, whose data has not arrived
// in another part of the cluster yet.
func (tr *Transfer) Departs(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) bool {
	for _, part := range v.Parts(c.Defined()) {
		for i := range part.Stores {
			st := &part.Stores[i]
			if st.MovedFrom != c.ID || tr.Services.KnownArrived(st.ID, part.Epoch) {
				continue
			}
			has := false
			if err := h.Group.Do(ctx, func(cluster.Now) { _, has = h.Machine.Store(st.MovedID) }); err != nil {
				return true
			}
			if !has {
				continue
			}
			if a, _ := tr.AskMover(ctx, part, MoveQuestion{What: MoveArrived, Store: st.ID}); !a.Arrived {
				return true
			}
		}
	}
	return false
}

// WithDeparting returns a part with the stores that have left it, and are not known to have arrived. A part
// that is formed again begins with these, too. So it loads their messages, and their ids continue behind a fork.
func (tr *Transfer) WithDeparting(ctx context.Context, v *catalog.View, c *catalog.ClusterView) (*catalog.ClusterView, error) {
	kept := *c
	kept.Stores = slices.Clone(c.Stores)
	for _, part := range v.Parts(c.Defined()) {
		for _, st := range part.Stores {
			if st.MovedFrom != c.ID {
				continue
			}
			if a, _ := tr.AskMover(ctx, part, MoveQuestion{What: MoveArrived, Store: st.ID}); !a.Arrived {
				st.ID, st.Epochs = st.MovedID, st.Epochs+int64(part.Epoch) // at least as many as it had here
				kept.Stores = append(kept.Stores, st)
			}
		}
	}
	if len(kept.Stores) == len(c.Stores) {
		return c, nil
	}
	if old, err := tr.CannotFork(ctx, c); err != nil || len(old) > 0 {
		return c, err // these servers could not seal the stores, so they would never leave
	}
	return &kept, nil
}

// LateStore returns a store of a cluster that has not arrived in its part yet, or nil.
func (tr *Transfer) LateStore(ctx context.Context, name string) (late *catalog.StoreView, why string) {
	v := tr.Realm.View()
	for _, part := range v.Parts(v.WholeName(name)) {
		for i := range part.Stores {
			st := &part.Stores[i]
			if st.MovedFrom == 0 || v.ClusterByID(st.MovedFrom) == nil {
				continue
			}
			if a, _ := tr.AskMover(ctx, part, MoveQuestion{What: MoveArrived, Store: st.ID}); !a.Arrived {
				return st, a.Why
			}
		}
	}
	return nil, ""
}

// SealsLost reports whether stores have left a part in a revision, and its log has sealed them all. If the
// part is suspended, it deletes them when it is resumed, and adopts the revision then.
func (tr *Transfer) SealsLost(ctx context.Context, v *catalog.View, part *catalog.ClusterView, revision uint64) (lost bool) {
	for _, c := range v.Parts(part.Defined()) {
		for _, st := range c.Stores {
			if st.MovedFrom != part.ID || st.CreatedRevision != revision {
				continue
			}
			if a, _ := tr.AskMover(ctx, part, MoveQuestion{What: MoveSeal, Store: st.MovedID, Revision: revision}); !a.Sealed && !a.Gone {
				return false
			}
			lost = true
		}
	}
	return lost
}

// EndStreams ends the streams of clients that use a store of another part, so that they find its new
// leader.
func (tr *Transfer) EndStreams(v *catalog.View, c *catalog.ClusterView) {
	for _, part := range v.Parts(c.Defined()) {
		for _, st := range part.Stores {
			if st.MovedFrom == c.ID {
				f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s has moved to %s", st.Name, part.Name)
				f.Leader = tr.Finder.Leader(part)
				tr.Streams.EndStore(st.MovedID, f)
			}
		}
	}
}

// copyFailure returns why the last attempt to copy a store has failed, or "".
func (tr *Transfer) copyFailure(store uint64) string {
	if why, failed := tr.copyFailures.Load(store); failed {
		return why.(string)
	}
	return ""
}
