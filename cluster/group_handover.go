package cluster

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3"
)

// HandOver moves leadership to the seat in weights whose replica has most of the log; among
// equals, to the one with the greatest weight. It waits until this replica does not
// lead or ctx ends. Proposals wait meanwhile.
func (g *Group) HandOver(ctx context.Context, weights map[uint64]int) error {
	changed := make(chan struct{})
	err := g.Do(ctx, func(now Now) {
		if to := g.replica.successor(weights, now); to != 0 {
			g.onFollow = append(g.onFollow, func() { close(changed) })
			g.replica.Transfer(to)
		} else {
			close(changed)
		}
	})
	if err != nil {
		return err
	}
	select {
	case <-changed:
		return nil
	case <-g.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("cluster: group %s: leadership was not handed over: %w", g.cfg.Name, context.Cause(ctx))
	}
}

// successor returns the replica of the best of the seats in weights to lead next, 0 if none of
// them is heard.
func (r *Replica) successor(weights map[uint64]int, now Now) (best uint64) {
	if r.role != raft.StateLeader || r.gate.held || len(r.confState.GetVotersOutgoing()) > 0 {
		return 0
	}
	var match uint64
	var weight int
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
		seat, _ := r.members.seatOf(id)
		w, ok := weights[seat]
		// Raft's own RecentActive is false for a moment after each check of the quorum. Raft
		// ignores a transfer to a learner.
		if !ok || pr.IsLearner || !r.hears(id, now) {
			return
		}
		pr.Match += r.followers.withheld(id)
		if best == 0 || pr.Match > match || pr.Match == match && (w > weight || w == weight && id < best) {
			best, match, weight = id, pr.Match, w
		}
	})
	return best
}
