package leaders

import (
	"context"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A service with weight 0 votes and has all data, but serves no clients. It campaigns last. It still wins
// if only it has the newest entries, and then leads until another voter has them. Every majority has such
// a voter, because a definition gives weight 0 only to a minority.

// yieldLeads hands on the leaderships that services with weight 0 have won, until ctx ends.
func (mv *Mover) yieldLeads(ctx context.Context) {
	tick := time.NewTicker(placeEvery) // a definition may take the weight of a leader away
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-mv.Elected:
		case <-tick.C:
		}
		for _, h := range mv.Services.All() {
			if mv.yieldsTo(h) != nil && mv.Yielding.Begin(h.Cluster) {
				mv.Process.Go(func() {
					defer mv.Yielding.End(h.Cluster)
					mv.yield(ctx, h)
				})
			}
		}
	}
}

// yieldsTo returns the weights of the seats that should lead instead of h. It returns nil if h may lead, or
// does not.
func (mv *Mover) yieldsTo(h *hosted.Member) map[uint64]int {
	if !h.Leads() {
		return nil
	}
	c := mv.Realm.View().ClusterByID(h.Cluster)
	if c == nil || !h.Yields(c) {
		return nil
	}
	return heirs(c, func(svc *catalog.ServiceView) bool { return svc.Name == h.Name })
}

// yield returns when h does not lead any more. Raft brings the heir up to date before it transfers.
func (mv *Mover) yield(ctx context.Context, h *hosted.Member) {
	for to := mv.yieldsTo(h); to != nil; to = mv.yieldsTo(h) {
		attempt, cancel := context.WithTimeout(ctx, handOverTime)
		_ = h.Group.HandOver(attempt, to) // the heir may still be copying
		cancel()
		if !process.Pause(ctx, catchUpEvery) {
			return
		}
	}
}
