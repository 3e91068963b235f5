package server

import (
	"context"
	"sync"
	"time"
)

// handOverTime bounds the transfer of one group's leadership.
const handOverTime = 2 * time.Second

// leading is a group that can transfer its leadership.
type leading interface {
	Leads() bool
	HandOver(ctx context.Context, weights map[uint64]int) error
}

// handOver transfers the leadership of every group that this server leads.
func (s *Server) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	v := s.realm.view()
	var wg sync.WaitGroup
	move := func(g leading, weights map[uint64]int) {
		if g.Leads() {
			wg.Go(func() {
				if err := g.HandOver(ctx, weights); err != nil {
					s.logger.Warn("leadership not handed over", "err", err)
				}
			})
		}
	}
	for _, h := range s.all() {
		if !h.running() {
			continue
		}
		weights := map[uint64]int{}
		if v != nil {
			if c := v.ClusterByID(h.cluster); c != nil {
				for _, svc := range c.All() { // while services change, only those that leave may have votes
					if svc.ServerID != s.serverID() && !svc.Reader {
						weights[svc.ReplicaID] = preference(&svc)
					}
				}
			}
		}
		move(h.group, weights)
	}
	if g := s.realm.group(); g != nil {
		weights := map[uint64]int{}
		for _, c := range s.realm.core() {
			if c.ID != s.serverID() {
				weights[c.Seat] = 1
			}
		}
		move(g, weights)
	}
	wg.Wait()
}
