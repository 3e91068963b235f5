package hosted

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/store"
)

// ReadOnlyStoresSince are the read-only stores of a cluster, since an entry of its log.
type ReadOnlyStoresSince struct {
	Entry uint64
	List  []store.ReadOnlyStore
}

// FindReadOnly returns why a store of a service is read-only, or nil.
func (h *Member) FindReadOnly(id uint64) *store.ReadOnlyStore {
	since := h.ReadOnly.Load()
	if since == nil {
		return nil
	}
	if i := slices.IndexFunc(since.List, func(r store.ReadOnlyStore) bool { return r.Store == id }); i >= 0 {
		return &since.List[i]
	}
	return nil
}

// ReadOnlyStore describes the state of a store for the status.
func (h *Member) ReadOnlyStore(id uint64) *perdurepb.ReadOnly {
	r := h.FindReadOnly(id)
	if r == nil {
		return nil
	}
	return &perdurepb.ReadOnly{Until: translate.UntilText(r.Until), Why: r.Why}
}
