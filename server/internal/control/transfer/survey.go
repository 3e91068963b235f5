package transfer

import (
	"context"
	"maps"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// One definition can move many stores. With a question for each, 50 stores and a site that is 40 ms away would delay
// a status by two seconds, and it would report the leader as down. So each answer lists all stores that have arrived in the part.
// A survey keeps these lists during one loop over the stores. It must not outlive that loop, because a replica can lose its data.

// Survey finds out where moving stores have arrived. Only one goroutine uses it.
type Survey struct {
	tr      *Transfer
	leaders map[uint64]moveAnswer            // by part
	copies  map[uint64]map[uint64]moveAnswer // by part and server; a silent server is missing
}

// Survey begins a survey.
func (tr *Transfer) Survey() *Survey {
	return &Survey{tr: tr, leaders: map[uint64]moveAnswer{}, copies: map[uint64]map[uint64]moveAnswer{}}
}

// HasArrived asks the leader of a part whether a store has its data. why is the last failure of the copy.
func (s *Survey) HasArrived(ctx context.Context, c *catalog.ClusterView, st *catalog.StoreView) (arrived bool, why string) {
	if !st.Moving || s.leaders[c.ID].Stores[st.ID] {
		return true, ""
	}
	a, _ := s.tr.AskMover(ctx, c, MoveQuestion{What: moveArrived, Store: st.ID})
	if !a.Leads {
		return false, "cluster " + c.Name + " has no leader that answers"
	}
	s.leaders[c.ID] = a
	return a.Arrived, a.Why
}

// NeedsOldCopy reports whether a store has not arrived, or not in both sites of its new part.
func (s *Survey) NeedsOldCopy(ctx context.Context, c *catalog.ClusterView, st *catalog.StoreView) bool {
	arrived, _ := s.HasArrived(ctx, c, st)
	return !arrived || s.siteWithout(ctx, c, st) != ""
}

// siteWithout returns a site in which no majority of a part's services has a store that moves, or "".
func (s *Survey) siteWithout(ctx context.Context, c *catalog.ClusterView, st *catalog.StoreView) string {
	if !c.HasSites() || !st.Moving {
		return ""
	}
	earlier, asked := s.copies[c.ID]
	servers := maps.Keys(c.Servers())
	if asked {
		servers = maps.Keys(earlier)
	}
	down := s.tr.Peers.Down()
	answers := peers.Gather(servers, func(server uint64) (moveAnswer, error) {
		stores := earlier[server].Stores
		if stores != nil || down[server] {
			return moveAnswer{Arrived: stores[st.ID], Stores: stores}, nil
		}
		ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
		defer cancel()
		return storeMoveCall.Ask(ctx, s.tr.Peers, server, MoveQuestion{What: moveCopied, Cluster: c.ID, Store: st.ID})
	})
	s.copies[c.ID] = answers
	for _, site := range []string{c.Active, c.StandbySite} {
		_, majority := repairplan.Lacking(c.In(site), func(svc *catalog.ServiceView) bool { return answers[svc.ServerID].Arrived })
		if !majority {
			return site
		}
	}
	return ""
}
