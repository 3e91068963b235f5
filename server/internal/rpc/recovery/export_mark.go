package recovery

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store/statefile"
)

// The status cannot afford to compare files with stores. So a recovery ends with another call of SiteLost, which marks the files
// that have nothing left. Only reports use the mark: a later disaster may lose the recovery.

// storeAtPromotion names a store in the states that a promotion has left.
type storeAtPromotion struct {
	name      string
	promotion uint64
}

// mark marks the selected files whose messages are all recovered. certain says that the call has seen all states, and has left nothing out.
func (x *export) mark(ctx context.Context, saved []savedState, certain bool) error {
	for _, k := range saved {
		left := func(st statefile.StoreSummary) bool { return x.unrecovered[storeAtPromotion{st.Name, k.Promotion}] }
		if !certain || !x.selects(&k) || !k.whole || states.ParseName(k.File).Recovered || slices.ContainsFunc(k.Manifest.Stores, left) {
			continue
		}
		if k.hasLaterIDs(x.savedStores) {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, peers.AskTimeout)
		_, err := markRecoveredCall.Ask(asking, x.Peers, k.serverID, k.File)
		cancel()
		if err != nil {
			return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "server %s has not marked file %s as recovered: %v", k.server, k.File, fault.Plain(err))
		}
	}
	return nil
}

func (r *Recoverer) onMarkRecovered(_ context.Context, file string) (peers.None, error) {
	return peers.None{}, r.States.MarkLossless(file)
}
