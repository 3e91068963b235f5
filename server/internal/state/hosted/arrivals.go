package hosted

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
)

// arrival is a store in an epoch of its new part. The next epoch may lack it.
type arrival struct {
	store uint64
	epoch uint16
}

// MoveID names the load of a store that moves. The store has a new id after every move.
func MoveID(store uint64) uint64 {
	sum := sha256.Sum256(binary.LittleEndian.AppendUint64([]byte("perdure store move "), store))
	return max(1, binary.LittleEndian.Uint64(sum[:]))
}

// Arrived reports whether a store has the data that it had in another part, as a service of the new part
// knows. Before that, nothing may use it: a store that was used counts as arrived.
func (tb *Table) Arrived(ctx context.Context, h *Member, st *catalog.StoreView) bool {
	return !st.Moving || tb.arrivedAt(h, st.ID) || tb.ArrivedOf(ctx, h, []catalog.StoreView{*st})[st.ID]
}

// ArrivedOf is Arrived for many stores. It returns the ids of those that have their data, and waits for the group at most once.
func (tb *Table) ArrivedOf(ctx context.Context, h *Member, stores []catalog.StoreView) map[uint64]bool {
	arrived := map[uint64]bool{}
	var unknown, found []uint64
	for i := range stores {
		st := &stores[i]
		if !st.Moving || tb.arrivedAt(h, st.ID) {
			arrived[st.ID] = true
		} else {
			unknown = append(unknown, st.ID)
		}
	}
	if len(unknown) == 0 {
		return arrived
	}
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	err := h.Group.Do(ctx, func(cluster.Now) {
		before, _ := h.Core.LoadBefore()
		for _, id := range unknown {
			it, ok := h.Core.Store(id)
			if ok && (!it.Untouched() || h.Core.LoadOf(id) == MoveID(id) || before == MoveID(id)) {
				found = append(found, id)
			}
		}
	})
	if err != nil || len(found) == 0 {
		return arrived
	}
	h.Log.Sync() // the old part deletes messages now that are far older than the last sync
	for _, id := range found {
		tb.NoteArrived(h, id)
		arrived[id] = true
	}
	return arrived
}

// KnownArrived reports whether this server has learnt that a store has arrived in an epoch of its new part.
func (tb *Table) KnownArrived(store uint64, epoch uint16) bool {
	_, known := tb.arrivedStores.Load(arrival{store, epoch})
	return known
}

// arrivedAt is KnownArrived for one replica. A replica that replaces a lost one begins without the store.
func (tb *Table) arrivedAt(h *Member, store uint64) bool {
	replica, known := tb.arrivedStores.Load(arrival{store, h.Epoch})
	return known && replica == h.Replica
}

// NoteArrived records that a store has arrived at a replica.
func (tb *Table) NoteArrived(h *Member, store uint64) {
	tb.arrivedStores.Store(arrival{store, h.Epoch}, h.Replica)
}
