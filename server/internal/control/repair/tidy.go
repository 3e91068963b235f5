package repair

import (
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
