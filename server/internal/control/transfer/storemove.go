package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// A store moves to another group when it gets another storage class or another cluster. Both groups are
// called parts here. The operator suspends them, so that subscribers settle what they hold. Safety rests on
// the seal alone:
//
//  1. The realm gives the store to its new part. From then on, nothing may use it there before the data
//     has arrived: neither clients, nor dead letters, nor links.
//  2. An entry in the log of the old part seals the store. That part refuses all changes of the store
//     from then on, also if its leader has not heard of the move.
//  3. The leader of the new part asks the leader of the old part to save the sealed store into a file,
//     copies that file, and loads it. If it fails or stops, it or the next leader begins again.
//  4. Both parts can be resumed when the store has arrived. The old part adopts no definition before
//     that, and deletes its store with the next one. If the new part has sites, the old one also waits until
//     both have the store. Otherwise a promotion could continue behind the deletion, and before the load.
//  5. The realm records that. So neither part needs the other any more, also if it is formed again.
//
// A realm that is formed again may have lost the move. The old part then lifts its seal and forks the store, and the new part sets
// its copy aside, as it does with every store that the definition lacks.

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
	moveArrived = "arrived" // whether the new part has the data
	moveCopied  = "copied"  // the same, of the replica on the asked server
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
	// Stores has all stores of the part that have their data.
	Stores map[uint64]bool `json:"stores"`
}

// answerMove answers a question about a store that moves.
func (tr *Transfer) answerMove(ctx context.Context, m MoveQuestion) (a moveAnswer) {
	if m.What == moveRemove {
		tr.States.Remove(m.File)
		return a
	}
	v := tr.Realm.View()
	c := v.ClusterByID(m.Cluster)
	if c != nil && m.What == moveCopied {
		a.Stores = map[uint64]bool{}
		for _, h := range tr.Services.Of(c.ID) {
			if h.Running() && h.Epoch == c.Epoch {
				maps.Copy(a.Stores, tr.Services.ArrivedOf(ctx, h, c.Stores))
			}
		}
		a.Arrived = a.Stores[m.Store]
		return a
	}
	h := tr.Services.LeaderHere(m.Cluster)
	if c == nil || h == nil {
		return a
	}
	a.Leads = true
	if m.What == moveArrived {
		a.Stores = tr.Services.ArrivedOf(ctx, h, c.Stores)
		a.Arrived = a.Stores[m.Store]
		a.Why = tr.copyFailure(m.Store)
		return a
	}
	if c.StateHash != "" {
		a.Why = "cluster " + c.Name + " was formed again, and is loading its saved messages"
		return a
	}
	if v.Revision >= m.Revision && c.Store(m.Store) != nil {
		a.Why = fmt.Sprintf("the realm has lost revision %v, which moved the store", usertext.Revision(m.Revision))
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
	look := func(svc *service.Core) {
		st, ok := svc.Store(m.Store)
		a.Gone, a.Running = !ok && svc.Revision() >= m.Revision, !svc.Suspended()
		if ok {
			name, a.Sealed, a.Lineage = st.Name(), st.Sealed() >= max(1, m.Revision), svc.Lineage(t.Place(), m.Store)
		}
	}
	if err := t.Do(ctx, look); err != nil || a.Sealed || name == "" {
		return name, err
	}
	if _, err := t.Propose(ctx, store.AppendSeal(nil, m.Store, m.Revision)); err != nil {
		return "", err
	}
	tr.Process.Logger.Info("store sealed for its move", "store", name, "cluster", t.Cluster.Name)
	tr.Streams.EndStore(m.Store, fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s moves away from %s; connect again", name, t.Cluster.Name))
	return name, t.Do(ctx, look)
}

// AskMover asks the leader of a part. The answer does not have Leads if no leader answers.
func (tr *Transfer) AskMover(ctx context.Context, c *catalog.ClusterView, m MoveQuestion) (a moveAnswer, server uint64) {
	m.Cluster = c.ID
	for _, id := range tr.leaderFirst(c) {
		// A deposed leader may answer, too. Its answer counts only if its log has something to show.
		switch got := tr.storeMoveAt(ctx, id, m); {
		case got.Arrived || got.Gone || got.Sealed && got.Why == "":
			return got, id
		case got.Leads && a.Why == "":
			a, server = got, id
		}
	}
	return a, server
}

// leaderFirst returns the servers of a part. If this server knows a leader, that one is the first.
func (tr *Transfer) leaderFirst(c *catalog.ClusterView) (servers []uint64) {
	leader := tr.Finder.Leader(c).GetServer()
	for id, name := range c.ReplicaServers() {
		if name == leader {
			servers = slices.Insert(servers, 0, id)
		} else {
			servers = append(servers, id)
		}
	}
	return servers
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

// TakeStores begins to copy the stores that have moved to a part, and to end the moves of those that have
// left it. h leads the part. TakeStores does not wait.
func (tr *Transfer) TakeStores(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) {
	tr.endMoves(ctx, h, v, c)
	tr.liftSeals(ctx, h, v, c)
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
				tr.Process.Logger.Warn("a store that moves is not copied yet", "store", st.Name, "cluster", c.Name, "err", err)
			}
		})
		return // one load at a time
	}
}

// takeStore copies a store from the part that had it.
func (tr *Transfer) takeStore(ctx context.Context, h *hosted.Member, from, c *catalog.ClusterView, st *catalog.StoreView) error {
	if tr.Services.Arrived(ctx, h, st) {
		return nil // the copy before this one has just ended
	}
	saved, server := tr.AskMover(ctx, from, MoveQuestion{What: moveSave, Store: st.MovedID, Revision: st.CreatedRevision})
	switch {
	case !saved.Leads:
		return fmt.Errorf("cluster %s has no leader that answers", from.Name)
	case saved.Gone:
		tr.Services.NoteArrived(h, st.ID) // it has arrived long ago, and was never used
		return nil
	case saved.Hash == "":
		return errors.New(cmp.Or(saved.Why, "its leader did not save it"))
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
	if f := tr.Finder.TargetOf(c, h).Held(); f != nil {
		return f
	}
	// A new part is not suspended yet, and may have other stores.
	ran := !h.Suspended.Load()
	if r, err := submit.One[store.Result](ctx, h.Group, store.AppendSuspend(nil, int64(c.Tuning.SuspendGrace))); err != nil || r.Code != store.OK {
		return cmp.Or(err, error(fault.OfResult(r)))
	}
	into := tr.StateTarget(c, h)
	// Memory does not count: the source is sealed, and only the end of the move frees it.
	into.Admit = func() *fault.Fault { return tr.Finder.TargetOf(c, h).Admit(route.RequiredLoad) }
	into.MustLoad = func() bool { return true }
	if err := tr.States.LoadStore(ctx, into, file, hosted.MoveID(st.ID), map[string]uint64{st.Name: saved.Lineage}); err != nil {
		return err
	}
	tr.Process.Logger.Info("store copied", "store", st.Name, "from", from.Name, "cluster", c.Name)
	if from.Defined() == c.Defined() {
		// The parts of a cluster are resumed together. If a leader that had not heard of the move has resumed
		// the old one, no operator will resume this one.
		if ran = saved.Running; ran {
			old, _ := tr.AskMover(ctx, from, MoveQuestion{What: MoveSeal, Store: st.MovedID, Revision: st.CreatedRevision})
			ran = old.Running
		}
	}
	if !ran || c.Suspended {
		return nil
	}
	_, err := submit.One[store.Result](ctx, h.Group, store.AppendResume(nil))
	return err
}

// endMoves tells the realm which stores the part that h leads has deleted after their move.
func (tr *Transfer) endMoves(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) {
	if len(v.Departed(c.ID)) == 0 || h.Revision.Load() < v.Revision || !tr.ending.Begin(c.ID) {
		return
	}
	tr.Process.Go(func() {
		defer tr.ending.End(c.ID)
		for _, to := range v.Departed(c.ID) {
			var gone bool
			if err := h.Group.Do(ctx, func(cluster.Now) {
				_, has := h.Core.Store(to.Store.MovedID)
				gone = !has && h.Core.Revision() >= to.Store.CreatedRevision
			}); err != nil || !gone {
				continue
			}
			if _, err := tr.Realm.Submit(ctx, catalog.EndMove{Store: to.Store.ID}.Encode(), true); err != nil {
				return // the next pass tries again
			}
		}
	})
}

// liftSeals lets the stores serve again whose moves the realm has lost. h leads their part.
func (tr *Transfer) liftSeals(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) {
	if !v.Forced() || !tr.ending.Begin(c.ID) {
		return
	}
	tr.Process.Go(func() {
		defer tr.ending.End(c.ID)
		var sealed []*catalog.StoreView
		lineages := map[uint64]uint64{}
		if h.Group.Do(ctx, func(cluster.Now) {
			h.Core.Stores(func(st store.Store) bool {
				if st.Sealed() != 0 && st.Sealed() <= v.Revision && c.Store(st.ID()) != nil {
					sealed, lineages[st.ID()] = append(sealed, c.Store(st.ID())), h.Core.Lineage(tr.Finder.TargetOf(c, h).Place(), st.ID())
				}
				return true
			})
		}) != nil {
			return
		}
		for _, st := range sealed {
			floor := uint16(min(max(1, int(c.EpochBase)+EpochsOf(c, st)), math.MaxUint16))
			if _, err := submit.One[store.Result](ctx, h.Group, store.AppendLift(nil, st.ID, v.Revision, floor, lineages[st.ID])); err != nil {
				return // the next pass tries again
			}
			tr.Process.Logger.Warn("the realm has lost the move of a store, so it stays where it was", "store", st.Name, "cluster", c.Name)
		}
	})
}

// Tidy deletes the files of moves that have ended. A leader that stops during a copy leaves such files on
// both sides. Only the reconciler calls Tidy, once in each pass.
func (tr *Transfer) Tidy(v *catalog.View) {
	if tr.tidied == 1+len(v.Moving()) {
		return
	}
	tr.tidied = 1 + len(v.Moving())
	tr.States.RemoveMoves(func(id uint64) bool {
		return slices.ContainsFunc(v.Moving(), func(at catalog.Placed) bool { return at.Store.ID == id || at.Store.MovedID == id })
	})
}

// Arrivals returns a warning for each store that has not arrived in a part, if this server leads it.
func (tr *Transfer) Arrivals(ctx context.Context, c *catalog.ClusterView) (warnings []string) {
	for _, h := range tr.Services.Of(c.ID) {
		if !h.Leads() {
			continue
		}
		arrived := tr.Services.ArrivedOf(ctx, h, c.Stores)
		ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
		survey := tr.Survey()
		for i := range c.Stores {
			if st := &c.Stores[i]; !arrived[st.ID] {
				text := fmt.Sprintf("store %s has moved, and is being copied here; it cannot be used before", st.Name)
				if why := tr.copyFailure(st.ID); why != "" {
					text += "; the last attempt failed: " + why
				}
				if v := tr.Realm.View(); v.ClusterByID(st.MovedFrom) != nil && tr.leftBehind(v, v.ClusterByID(st.MovedFrom)) {
					text += "; start the servers of its old cluster, or delete the store in the definition; " +
						"perdure cluster resume " + c.Defined() + " lets the other stores work"
				}
				warnings = append(warnings, text)
			} else if site := survey.siteWithout(ctx, c, st); site != "" {
				warnings = append(warnings, fmt.Sprintf("store %s has moved here, and site %s does not have it yet, or answers too slowly; "+
					"until it has, the cluster that the store has left keeps its copy, "+
					"and takes no new definition; start the servers of that site, or remove the key sites of this cluster", st.Name, site))
			}
		}
		cancel()
	}
	return warnings
}

// Departs reports whether a definition would delete a store of the service h, whose new part
// may still need that copy.
func (tr *Transfer) Departs(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) bool {
	survey := tr.Survey()
	for _, to := range v.Departed(c.ID) {
		if !to.Cluster.HasSites() && tr.Services.KnownArrived(to.Store.ID, to.Cluster.Epoch) {
			continue
		}
		has := false
		if err := h.Group.Do(ctx, func(cluster.Now) { _, has = h.Core.Store(to.Store.MovedID) }); err != nil {
			return true
		}
		if !has {
			continue
		}
		if survey.NeedsOldCopy(ctx, to.Cluster, to.Store) {
			return true
		}
	}
	return false
}

// WithDeparting returns a part with the stores that have left it, and are not known to have arrived. A part
// that is formed again begins with these, too. So it loads their messages, and their ids continue behind a fork.
func (tr *Transfer) WithDeparting(ctx context.Context, v *catalog.View, c *catalog.ClusterView) *catalog.ClusterView {
	kept := *c
	kept.Stores = slices.Clone(c.Stores)
	survey := tr.Survey()
	for _, to := range v.Departed(c.ID) {
		if survey.NeedsOldCopy(ctx, to.Cluster, to.Store) {
			st := *to.Store
			st.ID, st.Epochs = st.MovedID, st.Epochs+int64(to.Cluster.Epoch) // at least as many as it had here
			kept.Stores = append(kept.Stores, st)
		}
	}
	return &kept
}

// LateStore returns a store that is on its way into a cluster or out of it, or nil. It leaves out a store whose old
// cluster a promotion has left behind: the other stores must not wait for that. takeStore copies it if that cluster returns.
func (tr *Transfer) LateStore(ctx context.Context, name string) (late *catalog.StoreView, why string) {
	v := tr.Realm.View()
	name = v.WholeName(name)
	survey := tr.Survey()
	for _, to := range v.Moving() {
		from := v.ClusterByID(to.Store.MovedFrom)
		if to.Cluster.Defined() != name && from.Defined() != name || tr.leftBehind(v, from) {
			continue
		}
		if arrived, why := survey.HasArrived(ctx, to.Cluster, to.Store); !arrived {
			return to.Store, why
		}
	}
	return nil, ""
}

// leftBehind reports whether a cluster without sites lacks its majority, because that is in a site that a promotion has replaced.
func (tr *Transfer) leftBehind(v *catalog.View, c *catalog.ClusterView) bool {
	if c.HasSites() || v.Promotions.Number() == 0 {
		return false
	}
	down := tr.Peers.Down()
	_, majority := repairplan.Lacking(c.Services, func(svc *catalog.ServiceView) bool {
		site := v.SiteOf(svc.ServerName)
		return !down[svc.ServerID] || site == nil || v.Promotions[site.Index] == v.Promotions.Number()
	})
	return !majority
}

// SealsLost reports whether stores have left a part in a revision, and its log has sealed them all. If the
// part is suspended, it deletes them when it is resumed, and adopts the revision then.
func (tr *Transfer) SealsLost(ctx context.Context, v *catalog.View, part *catalog.ClusterView, revision uint64) (lost bool) {
	for _, to := range v.Departed(part.ID) {
		if to.Store.CreatedRevision != revision {
			continue
		}
		if a, _ := tr.AskMover(ctx, part, MoveQuestion{What: MoveSeal, Store: to.Store.MovedID, Revision: revision}); !a.Sealed && !a.Gone {
			return false
		}
		lost = true
	}
	return lost
}

// EndStreams ends the streams of clients that use a store of another part, so that they find its new
// leader.
func (tr *Transfer) EndStreams(v *catalog.View, c *catalog.ClusterView) {
	for _, to := range v.Departed(c.ID) {
		f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s has moved to %s", to.Store.Name, to.Cluster.Name)
		f.Leader = tr.Finder.Leader(to.Cluster)
		tr.Streams.EndStore(to.Store.MovedID, f)
	}
}

// copyFailure returns why the last attempt to copy a store has failed, or "".
func (tr *Transfer) copyFailure(store uint64) string {
	if why, failed := tr.copyFailures.Load(store); failed {
		return why.(string)
	}
	return ""
}
