package repair

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// This file deletes the old copies, of which [repairplan.Copies] decides. A job takes them one after the other, because it may have
// to set their messages aside. Forsaken copies have a job of their own, so that they wait for no others. After a failure, the next pass tries again.

// retireCopies marks the old copies that need it, and starts the jobs.
func (rp *Repairer) retireCopies(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	defer rp.promotion.Store(v.Promotions.Number())
	rp.retireLeftCopies(v, list)
	var forsaken, due []dueCopies
	for i := range v.Clusters {
		if c := &v.Clusters[i]; len(rp.forsakenCopies(v, c)) > 0 {
			forsaken = append(forsaken, dueCopies{c.ID, func() []leftover { return rp.forsakenCopies(v, c) }})
		}
	}
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if len(rp.oldCopies(c, h, repairplan.Mark, repairplan.Retire)) == 0 || !rp.saving.Begin(c.ID) {
			continue
		}
		rp.markCopies(c, h)
		rp.saving.End(c.ID)
		due = append(due, dueCopies{c.ID, func() []leftover {
			rp.markCopies(c, h)
			return rp.oldCopies(c, h, repairplan.Retire)
		}})
	}
	for _, l := range rp.leftovers.Range {
		due = append(due, dueCopies{l.(leftover).cluster.ID, func() []leftover { return []leftover{l.(leftover)} }})
	}
	rp.startRetiring(ctx, v, forsaken, &rp.forsaking)
	rp.startRetiring(ctx, v, due, &rp.retiring)
}

// startRetiring starts a job, unless it runs.
func (rp *Repairer) startRetiring(ctx context.Context, v *catalog.View, due []dueCopies, runs *atomic.Bool) {
	if len(due) == 0 || !runs.CompareAndSwap(false, true) {
		return
	}
	rp.Process.Go(func() {
		defer runs.Store(false)
		for _, d := range due {
			if !rp.saving.Begin(d.cluster) {
				continue
			}
			for _, l := range d.list() {
				rp.retireNow(ctx, v, l)
			}
			rp.saving.End(d.cluster)
		}
	})
}

// dueCopies are some copies of a cluster. The job lists them while the cluster is busy with saving, because a replica may get the number of a
// copy as soon as that is deleted.
type dueCopies struct {
	cluster uint64
	list    func() []leftover
}

// copiesOf returns what this server knows of the copies of a cluster. c is nil if the view lacks it.
func (rp *Repairer) copiesOf(cluster uint64, c *catalog.ClusterView) *repairplan.Copies {
	return &repairplan.Copies{Cluster: c, Taken: rp.Seats.Of(cluster)}
}

// outdated returns the copies of a cluster in one mode that no service has any more.
func (rp *Repairer) outdated(d realm.Durability, c *catalog.ClusterView) []uint64 {
	ids := rp.Engines.Of(d, c.ID)
	k := rp.copiesOf(c.ID, c)
	return slices.DeleteFunc(ids, func(id uint64) bool { return !k.Outdated(id & 0xffff) })
}

// KeepsOutdated reports whether this server has a copy of a cluster that no service has any more.
func (rp *Repairer) KeepsOutdated(c *catalog.ClusterView) bool {
	for d := range datadir.Modes {
		if len(rp.outdated(d, c)) > 0 {
			return true
		}
	}
	return false
}

// describe reads the end of a copy, if its cluster has eras.
func (rp *Repairer) describe(c *catalog.ClusterView, d realm.Durability, id uint64) repairplan.Copy {
	of := repairplan.Copy{Number: id & 0xffff}
	if c.Era > 0 {
		of.Term, of.Last, _ = rp.Engines.Position(d, id)
	}
	return of
}

// oldCopies returns the copies of a cluster that have one of some fates. h is its service here, or nil.
func (rp *Repairer) oldCopies(c *catalog.ClusterView, h *hosted.Member, fates ...repairplan.Fate) (list []leftover) {
	if c.Epoch == 0 && c.Era == 0 {
		return nil // most passes need no listing
	}
	for d := range datadir.Modes { // the durability may have changed since
		for _, id := range rp.outdated(d, c) {
			k, l := rp.copiesOf(c.ID, c), leftover{cluster: c, durability: d, copy: id, successor: h}
			if h != nil {
				k.Running, k.Late, l.service = h.Running(), h.Late, h.Name
			}
			if slices.Contains(fates, k.Next(rp.describe(c, d, id))) {
				list = append(list, l)
			}
		}
	}
	return list
}

// markCopies marks the copies without which the present epoch of a service began. The cluster is busy with saving.
func (rp *Repairer) markCopies(c *catalog.ClusterView, h *hosted.Member) {
	for _, l := range rp.oldCopies(c, h, repairplan.Mark, repairplan.Retire) {
		if err := rp.recordAbsence(l); err != nil {
			rp.Process.Logger.Warn("an old copy is not marked yet as one that may have lost messages", "cluster", c.Name, "service", h.Name, "err", err)
		}
	}
}

// retireLeftCopies retires the copies of services and clusters that left the realm while this server did not
// look: the realm does not list them any more, so no pass meets them. It does so once, because a
// running server retires such copies at once.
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
			inEngine := slices.Contains(rp.Engines.Of(d, id>>16), id)
			if rp.copiesOf(id>>16, v.ClusterByID(id>>16)).HasLeft(v, id&0xffff, inEngine) {
				rp.retire(v, rp.leftover(v, d, id))
			}
		}
	}
}

// seatOf returns the seat to which a copy belongs.
func (rp *Repairer) seatOf(id uint64) uint64 { return rp.copiesOf(id>>16, nil).SeatOf(id & 0xffff) }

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

// retire deletes a leftover. In a realm that was formed again, that takes a while, and the job does it.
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

// retireNow sets the messages of a leftover aside if necessary, and deletes it. After a failure the status says why. The caller has
// made the cluster busy with saving.
func (rp *Repairer) retireNow(ctx context.Context, v *catalog.View, l leftover) {
	err := rp.saveIfNeeded(ctx, v, l)
	if err == nil {
		err = rp.removeCopy(l)
	}
	if err == nil {
		rp.leftovers.Delete(l.copy)
		rp.unretired.Delete(l.copy)
		return
	}
	if rp.keep(l, err) && ctx.Err() == nil {
		rp.Process.Logger.Warn("an old copy is not set aside yet", "cluster", l.cluster.Name, "service", l.service, "err", err)
	}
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
