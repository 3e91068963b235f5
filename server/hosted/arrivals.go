package hosted

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/submit"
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
func (tb *Table) Arrived(ctx context.Context, h *Service, st *catalog.StoreView) bool {
	if !st.Moving || tb.KnownArrived(st.ID, h.Epoch) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	found := false
	err := h.Group.Do(ctx, func(cluster.Now) {
		before, _ := h.Machine.LoadBefore()
		it, ok := h.Machine.Store(st.ID)
		found = ok && (!it.Untouched() || h.Machine.LoadOf(st.ID) == MoveID(st.ID) || before == MoveID(st.ID))
	})
	if err == nil && found {
		h.Log.Sync() // the old part deletes messages now that are far older than the last sync
		tb.NoteArrived(st.ID, h.Epoch)
	}
	return err == nil && found
}

// KnownArrived reports whether this server has learnt that a store has arrived in an epoch of its new part.
func (tb *Table) KnownArrived(store uint64, epoch uint16) bool {
	_, known := tb.arrivedStores.Load(arrival{store, epoch})
	return known
}

// NoteArrived records that a store has arrived.
func (tb *Table) NoteArrived(store uint64, epoch uint16) {
	tb.arrivedStores.Store(arrival{store, epoch}, true)
}
