package repair

import (
	"context"
	"fmt"
	"slices"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// retireLeftCopies retires the copies of services and clusters that left the realm while this server did not
// look: the realm does not list them any more, so no pass meets them. It does so once, because a
// running server retires such copies at once. Copies from earlier epochs belong to removeOldCopies.
func (rp *Repairer) retireLeftCopies(v *catalog.View, list []*hosted.Member) {
	if rp.tidied || v.Revision == 0 {
		return
	}
	rp.tidied = true
	used := map[uint64]bool{}
	for _, h := range list {
		used[h.Copy] = true
	}
	found, nowhere, err := rp.Engines.Find(func(id uint64) bool {
		_, retired := rp.leftovers.Load(id)
		return !retired && !used[id] && v.Passed(id>>16)
	})
	if err != nil {
		rp.Process.Logger.Error("copies of services that have left their clusters are still here", "err", err)
	}
	if !v.Forced() { // otherwise their messages must be set aside when their disk returns
		found[datadir.RealmMode] = append(found[datadir.RealmMode], nowhere...) // any engine can remove them from the list
	}
	for d, ids := range found {
		for _, id := range ids {
			if rp.hasLeft(v, d, id) {
				rp.retire(v, rp.leftover(v, d, id))
			}
		}
	}
}

// hasLeft reports whether the service of a copy has certainly left the realm. The view may be older
// than the copy.
func (rp *Repairer) hasLeft(v *catalog.View, d realm.Durability, id uint64) bool {
	c := v.ClusterByID(id >> 16)
	if c == nil {
		return true
	}
	if slices.Contains(rp.outdated(d, c), id) {
		return c.Epoch == 0 && c.Resizing == 0
	}
	// If the realm has passed a seat that is later than all of the cluster, it has lost the seat.
	seat := rp.seatOf(id)
	return c.Service(seat) == nil && v.PassedReplica(c.ID, seat)
}

// seatOf returns the seat to which a copy belongs.
func (rp *Repairer) seatOf(id uint64) uint64 {
	for seat, replica := range rp.Seats.Of(id >> 16) {
		if datadir.CopyID(id>>16, replica) == id {
			return seat
		}
	}
	return id & 0xffff
}

// leftover describes a copy. It takes the names from the view with which this process began, or
// from v. If neither has them, it uses the ids.
func (rp *Repairer) leftover(v *catalog.View, d realm.Durability, id uint64) leftover {
	seat := rp.seatOf(id)
	l := leftover{service: fmt.Sprint("replica-", seat), durability: d, copy: id}
	for _, known := range []*catalog.View{rp.Realm.Cached, v} {
		if known != nil && l.cluster == nil {
			l.cluster = known.ClusterByID(id >> 16)
		}
	}
	if l.cluster == nil {
		l.cluster = &catalog.ClusterView{ID: id >> 16, Name: fmt.Sprint("cluster-", id>>16), Tuning: realm.DefaultTuning(realm.DefaultProfile)}
	} else if svc := l.cluster.Service(seat); svc != nil {
		l.service = svc.Name
	}
	return l
}

// RetireService deletes the copy of a service that the realm does not have any more.
func (rp *Repairer) RetireService(v *catalog.View, h *hosted.Member) {
	rp.retire(v, leftover{cluster: h.Known, service: h.Name, durability: h.Durability, copy: h.Copy})
}

// retire deletes a leftover. In a realm that was formed again, that takes a while: see retireAll.
func (rp *Repairer) retire(v *catalog.View, l leftover) {
	if !v.Forced() {
		err := rp.removeCopy(l)
		if err == nil {
			return
		}
		rp.Process.Logger.Error("the copy of a removed service is still here", "cluster", l.cluster.Name, "service", l.service, "err", err)
	}
	rp.leftovers.Store(l.copy, l)
}

// retireAll deletes the leftovers in the background, and sets their messages aside if necessary. It
// tries again in each pass.
func (rp *Repairer) retireAll(ctx context.Context, v *catalog.View) {
	var all []leftover
	for _, l := range rp.leftovers.Range {
		all = append(all, l.(leftover))
	}
	if len(all) == 0 || !rp.retiring.CompareAndSwap(false, true) {
		return
	}
	rp.Process.Go(func() {
		defer rp.retiring.Store(false)
		for _, l := range all {
			if !rp.saving.Begin(l.cluster.ID) {
				continue // removeOldCopies may work on the same copy
			}
			if rp.retireNow(ctx, v, l) {
				rp.leftovers.Delete(l.copy)
			}
			rp.saving.End(l.cluster.ID)
		}
	})
}

// retireNow sets the messages of a leftover aside if necessary, and deletes it. It reports whether that has
// succeeded; otherwise the status says why not. The caller has made the cluster busy with saving.
func (rp *Repairer) retireNow(ctx context.Context, v *catalog.View, l leftover) bool {
	err := rp.saveIfNeeded(ctx, v, l)
	if err == nil {
		err = rp.removeCopy(l)
	}
	if err == nil {
		rp.unretired.Delete(l.copy)
		return true
	}
	if rp.keep(l, err) && ctx.Err() == nil {
		rp.Process.Logger.Warn("an old copy is not set aside yet", "cluster", l.cluster.Name, "service", l.service, "err", err)
	}
	return false
}

// removeCopy deletes a leftover, and the record of its seat.
func (rp *Repairer) removeCopy(l leftover) error {
	if err := rp.Engines.Remove(l.durability, l.copy); err != nil || l.successor != nil { // then the service stays
		return err
	}
	c, seat := rp.Realm.View().ClusterByID(l.cluster.ID), rp.seatOf(l.copy)
	if c == nil || c.Service(seat) == nil { // otherwise a later replica has the seat
		if err := rp.Seats.Take(l.cluster.ID, seat, 0); err != nil {
			return err
		}
	}
	rp.Process.Logger.Info("service removed", "cluster", l.cluster.Name, "service", l.service)
	return nil
}

// removeOldCopies deletes the copies from earlier epochs of a cluster, once the cluster has the
// content with which its present epoch begins. Copies of earlier eras belong to retireForsaken.
func (rp *Repairer) removeOldCopies(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if c.Epoch == 0 {
			continue
		}
		due := c.StateHash == "" && h.Running()
		mayBeAbsent := h.Late && rp.KeepsOutdated(c)
		if !due && !mayBeAbsent {
			continue
		}
		if !rp.saving.Begin(c.ID) {
			continue // it is being done; a replica may get the number of a copy that is deleted now
		}
		var old []leftover
		for d := range datadir.Modes { // the durability may have changed since
			for _, id := range rp.outdated(d, c) {
				if !rp.forsaken(c, d, id) {
					old = append(old, leftover{cluster: c, service: h.Name, durability: d, copy: id, successor: h})
				}
			}
		}
		for _, l := range old {
			if err := rp.recordAbsence(l); err != nil {
				rp.Process.Logger.Warn("an old copy is not marked yet as one that may have lost messages", "cluster", c.Name, "service", h.Name, "err", err)
			}
		}
		if !due || len(old) == 0 {
			rp.saving.End(c.ID)
			continue
		}
		rp.Process.Go(func() {
			defer rp.saving.End(c.ID)
			for _, l := range old {
				rp.retireNow(ctx, v, l)
			}
		})
	}
}

// retireForsaken sets the forsaken copies aside in the background, one after the other, and deletes them. It does not
// wait for a new replica or a leader: a copy in memory would not survive the next restart.
func (rp *Repairer) retireForsaken(ctx context.Context, v *catalog.View) {
	defer rp.promotion.Store(v.Promotions.Number())
	if !slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return len(rp.forsakenCopies(v, &c)) > 0 }) || !rp.forsaking.CompareAndSwap(false, true) {
		return
	}
	rp.Process.Go(func() {
		defer rp.forsaking.Store(false)
		for i := range v.Clusters {
			c := &v.Clusters[i]
			if !rp.saving.Begin(c.ID) {
				continue
			}
			for _, l := range rp.forsakenCopies(v, c) {
				rp.retireNow(ctx, v, l)
			}
			rp.saving.End(c.ID)
		}
	})
}
