package reconcile

import (
	"context"
	"math"
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// The stores of a cluster that was formed again continue in a higher epoch: see store.AppendFork. Only the
// realm knows which epochs the lost entries may have used. So each store has a floor there, which rises by
// store.EpochGap whenever its cluster is formed again. A store stays below its next floor: a load that
// would take it further first raises the floors in the realm.

// tokenLead is how far the tokens after a fork are ahead of the clock. Tokens follow the time of the cluster,
// and the lost entries may have had a later one than the clocks that are left. A longer lead would let tokens
// fall if an operator restores a backup in another realm soon afterwards.
const tokenLead = time.Minute

// proposeDefinition proposes a definition. The first one of a cluster that was formed again is its fork. After a
// promotion each one is: the old site may have used a store that this log has not defined yet. So is one that
// revives a store.
func (r *Reconciler) proposeDefinition(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, command []byte, first, revives bool) (_ store.Result,
	err error) {
	if first && c.Epoch > 0 || c.InPlace || revives {
		if command, err = r.withFork(ctx, c, h, command); err != nil {
			return store.Result{}, err
		}
	}
	return submit.One[store.Result](ctx, h.Group, command)
}

// revivesStore reports whether a definition creates a store that the machine has had before. A revision that the realm
// has lost has then deleted the store, or moved it away.
func revivesStore(m *store.Machine, c *catalog.ClusterView) bool {
	return slices.ContainsFunc(c.Stores, func(st catalog.StoreView) bool {
		_, has := m.Store(st.ID)
		return !has && st.CreatedRevision <= m.Revision()
	})
}

// withFork puts a definition into a fork. After an error the leader tries again.
func (r *Reconciler) withFork(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, definition []byte) ([]byte, error) {
	logger := r.Process.Logger.With("cluster", c.Name, "epoch", c.Epoch)
	fork := &statepb.Fork{Definition: definition}
	for i := range c.Stores {
		st := &c.Stores[i]
		floor := int(c.EpochBase) + transfer.EpochsOf(c, st)
		if floor > math.MaxUint16 {
			logger.Error("a store has no epochs left, so it uses ids again; define a cluster with another name in its place", "store", st.Name)
			return definition, nil
		}
		if floor > 0 { // 0: the store has moved here since the cluster was formed again
			fork.Floors = append(fork.Floors, &statepb.EpochFloor{Store: st.ID, Epoch: uint32(floor)})
		}
	}
	if err := h.Group.Do(ctx, func(now cluster.Now) {
		fork.TokenFloor = uint64(time.Unix(0, now.Wall).Add(tokenLead).UnixMicro())
	}); err != nil {
		return nil, err
	}
	return store.AppendFork(nil, fork), nil
}
