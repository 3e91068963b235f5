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

// The calls between servers. Their requests and responses are JSON that other releases read, so the keys never change.
const (
	listStatesCall    = peers.Call[string, statesResponse](peers.CallSiteStates)           // of a cluster
	listForksCall     = peers.Call[[]string, map[string][]store.Fork](peers.CallSiteForks) // of stores
	dryRunCall        = peers.Call[dryRunRequest, dryRunResponse](peers.CallSiteLacks)
	markRecoveredCall = peers.Call[string, peers.None](peers.CallSiteMark)                    // a file
	linkPositionsCall = peers.Call[string, map[string]store.Positions](peers.CallSiteCrossed) // of a source
	republishedCall   = peers.Call[republishedRequest, republishedResponse](peers.CallSiteRepeats)
	pathEndsCall      = peers.Call[pathEndsRequest, map[int]pathEnd](peers.CallSiteEnds)
)

// serversUp returns the servers that this one does not know to be down.
func (r *Recoverer) serversUp(v *catalog.View) []catalog.Server {
	down := r.Peers.Down()
	return slices.DeleteFunc(slices.Clone(v.Servers), func(srv catalog.Server) bool { return down[srv.ID] })
}

// askAll returns the answers of servers, by their ids.
func askAll[Q, A any](ctx context.Context, r *Recoverer, servers []catalog.Server, call peers.Call[Q, A], request Q) map[uint64]A {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	var ids []uint64
	for _, srv := range servers {
		ids = append(ids, srv.ID)
	}
	return peers.Gather(slices.Values(ids), func(id uint64) (A, error) { return call.Ask(ctx, r.Peers, id, request) })
}

// onLeader calls f in a turn of the group, if this server leads the cluster of a store. A leader has applied the beginning of its era.
func (r *Recoverer) onLeader(ctx context.Context, v *catalog.View, name string, f func(store.Store)) (leads bool, err error) {
	return r.onLeaderService(ctx, v, name, func(_ *service.Core, st store.Store) { f(st) })
}

// onLeaderService is onLeader with the service.
func (r *Recoverer) onLeaderService(ctx context.Context, v *catalog.View, name string, f func(*service.Core, store.Store)) (leads bool, err error) {
	if v == nil {
		return false, nil
	}
	c, st := v.StoreNamed(name)
	if c == nil {
		return false, nil
	}
	h := r.Services.LeaderHere(c.ID)
	if h == nil || h.Epoch != c.Epoch || c.StateHash != "" || !r.Services.Arrived(ctx, h, st) {
		return false, nil
	}
	err = h.Group.Do(ctx, func(cluster.Now) {
		var it store.Store
		if it, leads = h.Core.Store(st.ID); leads {
			f(h.Core, it)
		}
	})
	return err == nil && leads, err
}

// confirmLeadership reports whether this server leads a cluster, and has applied all that it has confirmed.
func (r *Recoverer) confirmLeadership(ctx context.Context, c *catalog.ClusterView) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout/2) // answer before the caller takes this server for unreachable
	defer cancel()
	h := r.Services.LeaderHere(c.ID)
	return h != nil && h.Group.ConfirmTogether(ctx) == nil
}
