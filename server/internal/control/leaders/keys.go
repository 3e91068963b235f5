package leaders

import (
	"context"
	"time"

	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// evictEvery spaces the evictions of automatic keys. A server's demand lasts at least twice as long.
	evictEvery = 500 * time.Millisecond
	// evictTime bounds one round of a cluster, so that it does not follow an outdated demand.
	evictTime = 5 * time.Second
)

// evictKeys begins to evict automatic keys in the clusters that this server leads, if one of their servers demands that.
func (mv *Mover) evictKeys(ctx context.Context) {
	v := mv.Realm.View()
	if v == nil {
		return
	}
	for _, h := range mv.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !h.Leads() || h.Suspended.Load() {
			continue
		}
		if !h.Risen() { // an older replica would not know the command
			continue
		}
		t := mv.Finder.TargetOf(c, h)
		keep := t.KeysOfStore()
		if keep == 0 || !mv.evicting.Begin(c.ID) {
			continue
		}
		mv.Process.Go(func() {
			defer mv.evicting.End(c.ID)
			_ = evictBeyond(ctx, t, keep) // the demand stays, so the next round or the next leader continues
		})
	}
}

// evictBeyond lets each store of a cluster keep so many automatic keys. The stores take turns.
func evictBeyond(ctx context.Context, t *route.Target, keep uint64) error {
	ctx, cancel := context.WithTimeout(ctx, evictTime)
	defer cancel()
	var crowded []uint64
	err := t.Do(ctx, func(svc *service.Core) {
		for st := range svc.Stores {
			if st.KeysBeyond(keep) && st.Sealed() == 0 {
				crowded = append(crowded, st.ID())
			}
		}
	})
	if err != nil || len(crowded) == 0 {
		return err
	}
	for ; len(crowded) > 0; crowded = crowded[1:] {
		r, err := t.Propose(ctx, store.AppendEvictKeys(nil, crowded[0], keep))
		if err != nil {
			return err
		}
		if r.Count >= store.EvictedAtOnce {
			crowded = append(crowded, crowded[0])
		}
	}
	return nil
}
