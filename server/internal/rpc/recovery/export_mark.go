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

// storeAt names a store in the states that a promotion has left.
type storeAt struct {
	name      string
	promotion uint64
}

// mark marks the selected files whose stores lack nothing. certain says that the call has seen all states, and has left nothing out.
func (x *lostExport) mark(ctx context.Context, kept []keptState, certain bool) error {
	for _, k := range kept {
		left := func(st statefile.StoreSummary) bool { return x.left[storeAt{st.Name, k.Promotion}] }
		if !certain || !x.selects(&k) || !k.whole || states.IsLossless(k.File) || slices.ContainsFunc(k.Manifest.Stores, left) {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, peers.AskTimeout)
		_, err := siteMarkCall.Ask(asking, x.Peers, k.id, k.File)
		if cancel(); err != nil {
			return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "server %s has not marked file %s as recovered: %v", k.server, k.File, fault.Plain(err))
		}
	}
	return nil
}

func (s *Recoverer) onSiteMark(_ context.Context, file string) (peers.None, error) {
	return peers.None{}, s.States.MarkLossless(file)
}
