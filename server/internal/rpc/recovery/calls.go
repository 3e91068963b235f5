package recovery

import (
	"context"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The calls with which a server finds the lost messages.
const (
	siteStatesCall   = peers.Call[string, siteStates](peers.CallSiteStates)               // of a cluster
	siteForksCall    = peers.Call[[]string, map[string][]store.Fork](peers.CallSiteForks) // of stores
	siteLacksCall    = peers.Call[lacksQuestion, lacksAnswer](peers.CallSiteLacks)
	siteMarkCall     = peers.Call[string, peers.None](peers.CallSiteMark)                    // a file
	siteCrossedCall  = peers.Call[string, map[string]store.Positions](peers.CallSiteCrossed) // of a source
	siteRepeatedCall = peers.Call[repeatedQuestion, repeatedAnswer](peers.CallSiteRepeats)
)

// siteRoomsCall asks about stores of one cluster. Only its leader names them in the answer.
const siteRoomsCall = peers.Call[roomsQuestion, map[string]storeRooms](peers.CallSiteRooms)

// askAll returns the answers of servers, by their ids.
func askAll[Q, A any](ctx context.Context, s *Recoverer, servers []catalog.Server, call peers.Call[Q, A], question Q) map[uint64]A {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	var ids []uint64
	for _, srv := range servers {
		ids = append(ids, srv.ID)
	}
	return peers.Gather(slices.Values(ids), func(id uint64) (A, error) { return call.Ask(ctx, s.Peers, id, question) })
}

// onLeader calls f in a turn of the group, if this server leads the cluster of a store. A leader has applied the beginning of its era.
func (s *Recoverer) onLeader(ctx context.Context, v *catalog.View, name string, f func(store.Store)) (leads bool, err error) {
	return s.inTurn(ctx, v, name, func(_ *service.Service, st store.Store) { f(st) })
}

// inTurn is onLeader with the service.
func (s *Recoverer) inTurn(ctx context.Context, v *catalog.View, name string, f func(*service.Service, store.Store)) (leads bool, err error) {
	if v == nil {
		return false, nil
	}
	c, st := v.StoreNamed(name)
	if c == nil {
		return false, nil
	}
	h := s.Services.LeaderHere(c.ID)
	if h == nil || h.Epoch != c.Epoch || c.StateHash != "" || !s.Services.Arrived(ctx, h, st) {
		return false, nil
	}
	err = h.Group.Do(ctx, func(cluster.Now) {
		var it store.Store
		if it, leads = h.Machine.Store(st.ID); leads {
			f(h.Machine, it)
		}
	})
	return err == nil && leads, err
}

// confirmsLead reports whether this server leads the cluster of a store, and has applied all that it has confirmed.
func (s *Recoverer) confirmsLead(ctx context.Context, v *catalog.View, name string) bool {
	c, _ := v.StoreNamed(name)
	if c == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout/2) // the asker must not take this server for a silent one
	defer cancel()
	h := s.Services.LeaderHere(c.ID)
	return h != nil && h.Group.ConfirmTogether(ctx) == nil
}
