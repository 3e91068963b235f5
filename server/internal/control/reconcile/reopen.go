package reconcile

import (
	"context"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// A server closes stores before it applies a definition that must not delete messages; see store/deploy_close.go.
// The definition opens them. If it never comes, the cluster's leader does, so nothing depends on that server.

const (
	// closedTimeout is how long a leader waits for the definition. It is longer than the count of the messages may take.
	// A server that is slower only has to begin again.
	closedTimeout = 5 * time.Second
	// reopenTimeout bounds the work for one cluster, so that the others get their turn.
	reopenTimeout = time.Second
)

// closed is a closure that a leader has seen.
type closed struct {
	state store.RealmState
	since time.Time
}

// reopenStores opens the closed stores of the clusters that this server leads, until ctx ends.
func (r *Reconciler) reopenStores(ctx context.Context) {
	ticker := time.NewTicker(hosted.PassEvery)
	defer ticker.Stop()
	var seen map[*hosted.Member]closed
	for {
		v, changed := r.Realm.Watch()
		if v != nil && v.Level >= catalog.LevelClose {
			seen = r.reopenAll(ctx, v, seen)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
		}
	}
}

// reopenAll returns the closures that it has found. before is its last result.
func (r *Reconciler) reopenAll(ctx context.Context, v *catalog.View, before map[*hosted.Member]closed) map[*hosted.Member]closed {
	seen := map[*hosted.Member]closed{}
	for i := range v.Clusters {
		for _, h := range r.Services.Of(v.Clusters[i].ID) {
			if !h.Leads() {
				continue
			}
			if c, ok := r.reopen(ctx, v, h, before[h]); ok {
				seen[h] = c
			}
		}
	}
	return seen
}

// reopen takes the next step to end the closure of a cluster, and reports whether it has one. After a failure, the next pass tries again.
func (r *Reconciler) reopen(ctx context.Context, v *catalog.View, h *hosted.Member, c closed) (closed, bool) {
	ctx, cancel := context.WithTimeout(ctx, reopenTimeout)
	defer cancel()
	var state store.RealmState
	var some, deployed bool
	err := h.Group.Do(ctx, func(cluster.Now) {
		state, some = h.Core.Closed()
		deployed = h.Core.Revision() >= v.Revision
	})
	if err != nil || !some {
		return closed{}, false
	}
	if c.state != state {
		c = closed{state, time.Now()}
	}
	now := store.RealmState{Revision: v.Revision, Changes: v.Changes}
	switch {
	case state.Before(now) && deployed:
		_, err = submit.One[store.Result](ctx, h.Group, store.AppendReopenStores(nil, now))
	case state == now && time.Since(c.since) >= closedTimeout:
		_, err = r.Realm.Submit(ctx, catalog.Abandon{Changes: state.Changes}.Encode(), true)
	}
	if err != nil {
		r.Process.Logger.Warn("stores are still closed for a change of the realm", "cluster", v.ClusterByID(h.Cluster).Name, "err", err)
	}
	return c, true
}
