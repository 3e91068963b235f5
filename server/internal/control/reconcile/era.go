package reconcile

import (
	"context"
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// A cluster in a promoted site continues in place: see package cluster, era.go. The realm's view names the
// source, and the replicas that are kept. This server has that view on disk before it opens a replica by it.

// errAbsent is why a service needs a new replica, although its copy is whole.
var errAbsent = fmt.Errorf("%w: it took no part in the promotion of its site, so its copy may have entries that the cluster has dropped", cluster.ErrMayHaveForgotten)

// keepOut prevents the start of a replica that took no part in the promotion of its site. Until the cluster has
// begun, the service only waits, so that a repeated promotion can count its copy.
func keepOut(h *hosted.Member, c *catalog.ClusterView) {
	switch {
	case !slices.Contains(c.Absent, h.Seat) || cluster.AssignedIn(h.Replica, c.Epoch) || h.Err != nil || h.Waiting != "":
	case c.Beginning != nil:
		h.Waiting = "the end of the promotion of site " + c.Active + "; if that was interrupted, run perdure site promote again"
	default:
		h.Err = errAbsent
	}
}

// enterEra prepares a stopped log for the era of its cluster. The source gets the beginning.
func (r *Reconciler) enterEra(h *hosted.Member, c *catalog.ClusterView, log *raftlog.Log) error {
	ctx, cancel := context.WithTimeout(context.Background(), submit.Timeout)
	defer cancel()
	switch {
	case !c.InPlace:
		return cluster.EnterEra(ctx, log, c.Era)
	case !isSource(h, c):
		return nil
	}
	if err := cluster.BeginEra(ctx, log, eraOf(r.Realm.View(), c, r.Realm.ID())); err != nil {
		return err
	}
	log.Sync()
	return nil
}

// isSource reports whether the log of a service is to begin the era of its cluster.
func isSource(h *hosted.Member, c *catalog.ClusterView) bool {
	b := c.Beginning
	return b != nil && b.Source == h.Seat && slices.Contains(b.Kept, catalog.Kept{Seat: h.Seat, Replica: h.Replica})
}

// beginsFenced begins the era with a source that may have forgotten something, and reports whether its fence has ended.
// Its promises were those of earlier eras. A log that has entered this era stays fenced: it may have forgotten newer ones.
func (r *Reconciler) beginsFenced(h *hosted.Member, c *catalog.ClusterView, log *raftlog.Log) bool {
	hard, _, err := log.InitialState()
	term, last, _ := r.Engines.Position(h.Durability, h.Copy)
	if err != nil || last == 0 || !isSource(h, c) || cluster.EraOf(max(term, hard.GetTerm())) >= c.Era {
		return false
	}
	if err = r.Repair.SaveBehind(c, h.Name, log, 0); err == nil {
		err = r.enterEra(h, c, log)
	}
	if err == nil {
		err = log.Pardon()
	}
	if err != nil && h.Previous == nil {
		r.Process.Logger.Warn("the promotion cannot continue the copy of a service; repeat it", "cluster", c.Name, "service", h.Name, "err", err)
	}
	return err == nil
}

// eraOf returns the era with which a cluster begins in place.
func eraOf(v *catalog.View, c *catalog.ClusterView, realm [16]byte) cluster.Era {
	b := c.Beginning
	e := cluster.Era{Number: c.Era, Index: b.Last, Term: b.Term}
	for _, k := range b.Kept {
		e.Voters = append(e.Voters, cluster.Seat{ID: k.Seat, Replica: k.Replica})
	}
	for _, seat := range slices.Concat(b.Fresh, c.Absent) {
		e.Voters = append(e.Voters, cluster.Seat{ID: seat, Replica: seat})
	}
	floor := func(st *catalog.StoreView) uint16 {
		return uint16(min(max(1, int(c.EpochBase)+transfer.EpochsOf(c, st)), math.MaxUint16))
	}
	var floors []*statepb.EpochFloor
	for i := range c.Stores {
		floors = append(floors, &statepb.EpochFloor{Store: c.Stores[i].ID, Epoch: uint32(floor(&c.Stores[i]))})
	}
	for _, to := range v.Departed(c.ID) { // as in Transfer.WithDeparting
		floors = append(floors, &statepb.EpochFloor{Store: to.Store.MovedID, Epoch: uint32(floor(&catalog.StoreView{Epochs: to.Store.Epochs + int64(to.Cluster.Epoch)}))})
	}
	e.Commands = store.ForkInPlace(store.Place{Realm: realm, Cluster: c.ID, Epoch: b.FromEpoch}, floor(&catalog.StoreView{}), floors, v.TokenFloor())
	return e
}
