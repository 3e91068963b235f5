package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// adopt turns durables that subscribers created into those that the definition lists
// under the same names. It records in h which durables are still missing, and why. The
// next pass tries those again.
func (r *Reconciler) adopt(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) {
	var list []store.Unplaced
	var rematched []*statepb.AdoptDurable
	suspended, definition := false, translate.Deployment(v.Revision, c)
	if err := h.Group.Do(ctx, func(cluster.Now) {
		list, suspended = h.Core.Unplaced(definition), h.Core.Suspended()
		if h.Core.Revision() == v.Revision {
			rematched = h.Core.Rematched(definition)
		}
	}); err != nil {
		return
	}
	var notes []string
	for _, x := range rematched {
		if err := rematch(ctx, h, x); err != nil {
			notes = append(notes, fmt.Sprintf("durable %s still has its old matcher: %s; it is tried again", x.Durable.Name, fault.Of(err).Text))
			break // the others would fail for the same reason
		}
	}
	for _, u := range list {
		what := fmt.Sprintf("durable %s of store %s is still the one that a subscriber made", u.Adopt.Durable.Name, u.Store)
		switch {
		case u.Conflict != "":
			notes = append(notes, fmt.Sprintf("%s: %s; define it as it is, or under another name", what, u.Conflict))
			continue
		case suspended:
			notes = append(notes, fmt.Sprintf("%s: the definition cannot adopt it while %s", what, fault.SuspendedText(c.Name)))
			continue
		}
		result, err := submit.One[store.Result](ctx, h.Group, store.AppendAdoptDurable(nil, u.Adopt))
		switch {
		case err != nil:
			notes = append(notes, fmt.Sprintf("%s: %v; it is tried again", what, err))
		case result.Code != store.OK:
			notes = append(notes, fmt.Sprintf("%s: %s; it is tried again", what, result.Detail))
		default:
			r.Process.Logger.Info("durable adopted", "cluster", c.Name, "store", u.Store, "durable", u.Adopt.Durable.Name)
		}
	}
	if was := h.Unplaced(); len(notes) > 0 && !slices.Equal(was, notes) {
		r.Process.Logger.Warn("the definition's durables are not all there", "cluster", c.Name, "revision", v.Revision, "why", strings.Join(notes, "; "))
	}
	if len(notes) == 0 {
		h.Unadopted.Store(nil)
		return
	}
	h.Unadopted.Store(&notes)
}

// rematch gives a durable the matcher of the deployed definition. A cluster below level 2 has overlooked it.
func rematch(ctx context.Context, h *hosted.Member, x *statepb.AdoptDurable) error {
	result, err := submit.One[store.Result](ctx, h.Group, store.AppendAdoptDurable(nil, x))
	if err == nil && result.Code != store.OK {
		return fault.OfResult(result)
	}
	return err
}
