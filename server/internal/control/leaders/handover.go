package leaders

import (
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// handOverTime bounds the transfer of one group's leadership.
const handOverTime = 2 * time.Second

// leading is a group that can transfer its leadership.
type leading interface {
	Leads() bool
	HandOver(ctx context.Context, weights map[uint64]int) error
}

// HandOver transfers the leadership of every group that this server leads.
func (mv *Mover) HandOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	v := mv.Realm.View()
	var wg sync.WaitGroup
	move := func(g leading, weights map[uint64]int) {
		if g.Leads() {
			wg.Go(func() {
				if err := g.HandOver(ctx, weights); err != nil {
					mv.Process.Logger.Warn("leadership not handed over", "err", err)
				}
			})
		}
	}
	here := func(svc *catalog.ServiceView) bool { return svc.ServerID == mv.Process.ServerID() }
	for _, h := range mv.Services.All() {
		if !h.Running() {
			continue
		}
		if v != nil && v.ClusterByID(h.Cluster) != nil {
			move(h.Group, heirs(v.ClusterByID(h.Cluster), here))
		}
	}
	if g := mv.Realm.Group(); g != nil {
		weights := map[uint64]int{}
		for _, c := range mv.Realm.Core() {
			if c.ID != mv.Process.ServerID() {
				weights[c.Seat] = 1
			}
		}
		move(g, weights)
	}
	wg.Wait()
}

// heirs returns the weights of the seats that may lead a cluster, except for those that are unfit.
func heirs(c *catalog.ClusterView, unfit func(*catalog.ServiceView) bool) map[uint64]int {
	weights := map[uint64]int{}
	for _, svc := range c.All() { // while services change, only those that leave may have votes
		if !svc.Reader && !svc.NoLead && !unfit(&svc) {
			weights[svc.ReplicaID] = svc.Preference()
		}
	}
	return weights
}
