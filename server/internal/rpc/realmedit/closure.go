package realmedit

import (
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/store"
)

// closing asks leaders to close stores, and then to count their messages; see store/deploy_close.go.
type closing struct {
	State  store.RealmState    `json:"state"`
	Stores map[uint64][]uint64 `json:"stores"` // by cluster
}

const closeCall = peers.Call[closing, []heldStores](peers.CallClose)

// closingFor returns the closing of all stores that some deletions concern.
func closingFor(v *catalog.View, deletions []realm.Deletion) closing {
	c := closing{State: store.RealmState{Revision: v.Revision, Changes: v.Changes}, Stores: map[uint64][]uint64{}}
	for _, d := range deletions {
		home := v.Cluster(d.Cluster)
		for _, s := range concerned(home, d) {
			c.Stores[home.ID] = append(c.Stores[home.ID], s.ID)
		}
	}
	for id, stores := range c.Stores {
		slices.Sort(stores)
		c.Stores[id] = slices.Compact(stores)
	}
	return c
}

// closeHere closes stores in the clusters that this server leads. It reports only the clusters in which it has done so,
// and those whose level does not allow it.
func (ed *Editor) closeHere(ctx context.Context, c closing) ([]heldStores, error) {
	var clusters []uint64
	for id, stores := range c.Stores {
		for _, h := range ed.Services.Of(id) {
			var level store.Level
			if !h.Leads() || h.Group.Do(ctx, func(cluster.Now) { level = h.Core.Level() }) != nil {
				continue
			}
			if level >= store.LevelClose {
				r, err := submit.One[store.Result](ctx, h.Group, store.AppendCloseStores(nil, c.State, stores))
				if err != nil || r.Code != store.OK {
					continue
				}
			}
			clusters = append(clusters, id)
		}
	}
	return ed.heldHere(ctx, clusters)
}

// closeAt is the [counter] that closes the stores first.
func (ed *Editor) closeAt(c closing) counter {
	return func(ctx context.Context, server uint64, clusters []uint64) ([]heldStores, error) {
		held, err := closeCall.Ask(ctx, ed.Peers, server, c)
		if peers.IsRefusal(err) { // its release does not know the level, so its clusters do not have it
			return ed.countAt(ctx, server, clusters)
		}
		return held, err
	}
}

// abandonTimeout bounds how long a refusal waits for the realm.
const abandonTimeout = time.Second

// abandon lets the stores open at once that were closed in the state of v. If it fails, their leaders do that a few seconds later.
func (ed *Editor) abandon(ctx context.Context, v *catalog.View) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTimeout)
	defer cancel()
	_, _ = ed.Realm.Submit(ctx, catalog.Abandon{Changes: v.Changes}.Encode(), true)
}
