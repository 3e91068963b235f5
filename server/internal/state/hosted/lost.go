package hosted

import (
	"context"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/store"
)

// NameLost returns [fault.Lost] if err says that no member has a whole copy of an entry, and otherwise err. Unless
// of is 0, the fault names only messages of that store, because a client may have no permission for others.
func (h *Member) NameLost(err error, of uint64) error {
	index, lost := fault.LostEntry(err)
	if !lost {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), submit.Timeout)
	defer cancel()
	var list []store.Contents
	if err := h.Group.Do(ctx, func(cluster.Now) { list = h.Core.InEntries(index) }); err != nil {
		return err
	}
	return fault.Lost(slices.DeleteFunc(list, func(c store.Contents) bool { return of != 0 && c.Store != of }))
}
