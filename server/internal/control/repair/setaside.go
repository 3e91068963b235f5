package repair

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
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
	successor  *hosted.Member // the same service in the present epoch, if the copy is from an earlier one
}

// saveIfNeeded sets the messages of a leftover aside if its cluster or the realm may have lost them.
func (rp *Repairer) saveIfNeeded(ctx context.Context, v *catalog.View, l leftover) error {
	log, err := rp.leftBehind(l)
	if err != nil {
		return err
	}
	if log != nil {
		return rp.saveLeftBehind(ctx, l, log)
	}
	return rp.saveIfLost(ctx, v, l)
}

// leftBehind returns the log of a copy without which an epoch began, or that has gone astray. It returns nil for any other copy.
// A copy that the present group has filled is not such a copy. A change of the durability replaces it, and loses nothing.
func (rp *Repairer) leftBehind(l leftover) (*raftlog.Log, error) {
	if l.successor == nil {
		return nil, nil
	}
	if _, last, _ := rp.Engines.Position(l.durability, l.copy); last == 0 {
		return nil, nil
	}
	log, err := rp.Engines.Log(l.durability, l.copy)
	if err != nil {
		return nil, err
	}
	absent := l.successor.Late && !cluster.AssignedIn(log.Copy().ReplicaID, l.cluster.Epoch)
	if absent || log.Absent() || log.Astray() {
		return log, nil
	}
	return nil, nil
}

// wasReader reports whether a copy that was left behind is of a read replica that was there. No group begins with a read replica.
func wasReader(l leftover, log *raftlog.Log) bool { return l.successor.Reader.Load() && log.GaveUp() }

// recordAbsence marks a copy that was left behind. The realm knows only who was absent when the present epoch began.
// Without the mark, the server would delete the copy unsaved if the cluster is formed once more before the file is written.
func (rp *Repairer) recordAbsence(l leftover) error {
	log, err := rp.leftBehind(l)
	if err != nil || log == nil {
		return err
	}
	if log.Absent() || log.Astray() || wasReader(l, log) {
		return nil
	}
	return log.FenceAsAbsent()
}

// saveLeftBehind sets the state of such a copy aside, because it may have messages that the cluster has lost.
func (rp *Repairer) saveLeftBehind(ctx context.Context, l leftover, log *raftlog.Log) error {
	if wasReader(l, log) {
		return nil
	}
	c, old := l.cluster, *l.successor
	old.Durability, old.Copy, old.Replica = l.durability, l.copy, log.Copy().ReplicaID
	file := rp.States.Unused(rp.nameOfAbsent(c, l.copy, log).File(c.Name, l.service), old.Replica)
	term, err := cluster.TermAlone(log)
	if err != nil {
		return err
	}
	var stores []store.StoreStats
	if err := rp.alone(ctx, c, &old, func(h *hosted.Member) error {
		if err := h.Group.Do(ctx, func(cluster.Now) { stores = h.Core.Stats() }); err != nil {
			return err
		}
		t := rp.Transfer.StateTarget(c, h)
		t.Term = term
		if _, err := rp.States.SaveLast(ctx, t, file); err != nil {
			return &unsavedError{err, stores}
		}
		return nil
	}); err != nil {
		return err
	}
	rp.Process.Logger.Warn("the cluster was formed again without the data of this service; "+
		"its state is set aside, and may have messages that the cluster has lost",
		"cluster", c.Name, "service", l.service, "file", file)
	return nil
}

// saveIfLost sets the messages of a leftover aside, unless the realm's log has recorded its end.
func (rp *Repairer) saveIfLost(ctx context.Context, v *catalog.View, l leftover) error {
	if !v.Forced() {
		return nil
	}
	if there, err := rp.Engines.Exists(l.durability, l.copy); err != nil || !there {
		return err
	}
	log, err := rp.Engines.Log(l.durability, l.copy)
	if err != nil {
		return err
	}
	if last, err := log.LastIndex(); err != nil || last == 0 {
		return errors.Join(err, rp.SaveBehind(l.cluster, l.service, log, 0))
	}
	svc := service.New()
	if err := cluster.Replay(ctx, log, svc); err != nil {
		return err
	}
	id := fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, l.copy, log.Copy().ReplicaID, svc.Term(), svc.Applied())))
	name, c := states.Name{Kind: states.Lost, ID: id}, v.ClusterByID(l.cluster.ID)
	if c != nil && rp.forsaken(c, l.durability, l.copy) && svc.Revision() > 0 {
		// Even without messages, the file tells that those in the files of other services were consumed.
		name = nameOfForsaken(c, log, id)
	} else {
		if lost, err := rp.hasLost(ctx, v, l.cluster.ID, svc); err != nil || !lost {
			return err
		}
		if c == nil && v.Promotions.Number() > 0 {
			name.Kind, name.Number = states.OldSite, v.Promotions.Number()
		}
		if l.successor != nil && !l.successor.Late && log.GaveUp() {
			// The service was not absent, so the epoch began with its state or a later one. Only a lost definition could have cost messages.
			if name.Recovered, err = rp.Realm.Recorded(ctx, v, svc.Revision()); err != nil {
				return err
			}
		}
	}
	file := name.File(l.cluster.Name, l.service)
	if err := rp.SaveBehind(l.cluster, l.service, log, 0); err != nil {
		return &unsavedError{err, svc.Stats()}
	}
	if err := rp.States.SaveStopped(ctx, l.cluster, file, svc.Machine, log.Command); err != nil {
		return &unsavedError{err, svc.Stats()}
	}
	rp.Process.Logger.Warn("the realm has lost the revision that a service had, or has continued in another site; its messages are set aside, see perdure status",
		"cluster", l.cluster.Name, "service", l.service, "revision", svc.Revision(), "file", file)
	return nil
}

// hasLost reports whether a stopped service has messages, and a revision that the realm has lost.
func (rp *Repairer) hasLost(ctx context.Context, v *catalog.View, cluster uint64, svc *service.Core) (bool, error) {
	if !slices.ContainsFunc(svc.Stats(), func(st store.StoreStats) bool { return st.Messages > 0 }) {
		return false, nil
	}
	// A cluster also gets other replicas when it is formed again, which needs no revision. So if
	// the cluster still exists, the history must also continue after the copy's revision.
	have := svc.Revision()
	revisions := []uint64{have}
	if v.ClusterByID(cluster) != nil && have < v.Revision {
		revisions = append(revisions, have+1)
	}
	recorded, err := rp.Realm.Recorded(ctx, v, revisions...)
	return !recorded || v.NeverDefined(cluster), err
}

// setAside saves stores of a service that has applied a lost revision. Without names, it saves all.
func (rp *Repairer) setAside(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, revision uint64, stores []string) error {
	id := fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, h.Copy, h.Replica, revision, stores)))
	file, err := rp.States.SetAside(ctx, rp.Transfer.StateTarget(c, h), id, stores)
	if err == nil {
		rp.Process.Logger.Warn("the realm has lost the revision that a service had; its messages are set aside, see perdure status", "cluster", c.Name, "service", h.Name, "revision", revision, "file", file)
	}
	return err
}

// threatenedBy compares the stores of a service with a definition.
// linked has the stores whose links have a backlog: the definition may lack these links.
func threatenedBy(c *catalog.ClusterView, stores []store.StoreStats, linked map[uint64]bool) hosted.Threatened {
	found := hosted.Threatened{}
	for _, st := range stores {
		switch defined := c.Store(st.ID); {
		case st.Messages == 0:
		case defined == nil:
			found[st.Name] = st.LastID
		case linked[st.ID] || mayDiscard(defined, &st):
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

// SavesFirst reports whether a definition must wait, because the cluster has a lost revision and
// its messages are not set aside yet. h leads the cluster, and has applied the revision have.
func (rp *Repairer) SavesFirst(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView, have uint64) bool {
	if have == 0 || have+1 == v.Revision || !v.Forced() {
		return false
	}
	recorded, err := rp.Realm.Recorded(ctx, v, have)
	if err != nil || recorded {
		return err != nil
	}
	var stores []store.StoreStats
	linked := map[uint64]bool{}
	if err := h.Group.Do(ctx, func(cluster.Now) {
		stores = h.Core.Stats()
		h.Core.Outlets(0, func(o store.Outlet) bool {
			linked[o.Store()] = linked[o.Store()] || o.Pending().Len() > 0
			return true
		})
	}); err != nil {
		return true
	}
	for _, st := range stores {
		if c.Store(st.ID) == nil {
			rp.Streams.EndStore(st.ID, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "the realm was formed again, and its definition lacks store %s; see perdure status", st.Name))
		}
	}
	// A message that was on its way may have arrived during the save. Then the ids differ.
	want := threatenedBy(c, stores, linked)
	if saved := h.Saved.Load(); len(want) == 0 || saved != nil && saved.Revision == have && saved.Covers(want) {
		return false
	}
	if rp.saving.Begin(c.ID) {
		rp.Process.Go(func() {
			err := rp.setAside(ctx, c, h, have, slices.Sorted(maps.Keys(want)))
			h.Saved.Store(&hosted.SavedStores{Revision: have, Stores: want, Err: err})
			if rp.saving.End(c.ID); err == nil {
				rp.WakeReconciler.Send()
			}
		})
	}
	return true
}
