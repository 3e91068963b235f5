package route

import (
	"cmp"
	"context"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Suspended returns the error for a client whose request must wait until the operator
// resumes the cluster. It returns nil if the cluster is not suspended, as far as this
// server knows.
func (t *Target) Suspended() *fault.Fault {
	if !t.Service.Suspended.Load() {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s", fault.SuspendedText(t.Cluster.Name))
}

// ReadOnly returns the error for a client whose request needs a store that is not read-only. It
// returns nil if the store is not, as far as this server knows.
func (t *Target) ReadOnly() *fault.Fault {
	if r := t.Service.FindReadOnly(t.Store.ID); r != nil {
		return fault.OfResult(r.Refuses("nothing is published"))
	}
	return nil
}

// Held returns the error for clients of a cluster whose leader is here and lacks its standby site, or nil.
// Clients retry it, as they do while a cluster has lost its majority.
func (t *Target) Held() *fault.Fault {
	if why := t.finder.Services.WhyHeld(t.Cluster); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", why)
	}
	return nil
}

// Arriving returns the error for clients of a store whose data has not arrived yet, or nil.
func (t *Target) Arriving(ctx context.Context) *fault.Fault {
	if t.awaitsRestore(ctx) {
		return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s is being restored; if the restore has failed, repeat it", t.Store.Name)
	}
	if t.finder.Services.Arrived(ctx, t.Service, t.Store) {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s has moved, and is being copied to %s", t.Store.Name, t.Cluster.Name)
}

// awaitsRestore reports whether a restore has yet to load the target's store. A suspension alone lets clients read. A map would then seem
// empty, and a gateway for AMQP would confirm messages for which it finds no queue.
func (t *Target) awaitsRestore(ctx context.Context) bool {
	h := t.Service
	if !h.Suspended.Load() || t.Cluster.Epoch > 0 || !realmnode.OfRestore(t.finder.Realm.View(), t.Cluster) {
		return false
	}
	var waits bool
	err := h.Group.Do(ctx, func(cluster.Now) {
		st, ok := h.Core.Store(t.Store.ID)
		_, resumed := h.Core.LoadBefore()
		waits = !ok || st.Untouched() && !resumed
	})
	return err != nil || waits
}

// Neighbour returns the target for another store of the target's cluster, once that store has its data.
func (t *Target) Neighbour(ctx context.Context, store uint64) (*Target, *fault.Fault) {
	other := *t
	other.Store = t.Cluster.Store(store)
	if other.Store == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s does not know store %d of cluster %s; try again",
			t.finder.Process.Name, store, t.Cluster.Name)
	}
	return &other, other.Arriving(ctx)
}

// rising returns the error for clients of a cluster that is below the minimum level, or nil.
func (t *Target) rising() *fault.Fault {
	if t.Service.Risen() {
		return nil
	}
	soon := fmt.Sprintf("server %s is raising the level of cluster %s; try again", t.finder.Process.Name, t.Cluster.Name)
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", cmp.Or(t.finder.Realm.BelowMinimum(t.finder.Realm.View()), soon))
}
