package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/submit"
	"github.com/perdure/perdure/server/translate"
	"github.com/perdure/perdure/store"
)

// adopt turns durables that subscribers created into those that the definition lists
// under the same names. It records in h which durables are still missing, and why. The
// next pass tries those again.
func (r *Reconciler) adopt(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) {
	var list []store.Unplaced
	var notes []string
	suspended, definition := false, translate.Deployment(v.Revision, c)
	if err := h.Group.Do(ctx, func(cluster.Now) {
		list, suspended = h.Machine.Unplaced(definition), h.Machine.Suspended()
		// An earlier definition may have been under way when deploy looked whether this one needs a level.
		if name := h.Machine.Rematched(definition); name != "" && h.Machine.Revision() == v.Revision {
			notes = append(notes, "durable "+name+" still has its old matcher; it gets the new one with the next revision of the definition")
		}
	}); err != nil {
		return
	}
	var later string
	if slices.ContainsFunc(list, func(u store.Unplaced) bool { return u.Conflict == "" }) {
		if suspended {
			later = "while " + fault.SuspendedText(c.Name)
		} else if why := r.Peers.Lacking(ctx, peers.FeatureAdoptDurable, c.Servers(), peers.AskAlways).Until(); why != "" {
			later = "until " + why
		}
	}
	for _, u := range list {
		what := fmt.Sprintf("durable %s of store %s is still the one that a subscriber made", u.Adopt.Durable.Name, u.Store)
		switch {
		case u.Conflict != "":
			notes = append(notes, fmt.Sprintf("%s: %s; define it as it is, or under another name", what, u.Conflict))
			continue
		case later != "":
			notes = append(notes, fmt.Sprintf("%s: the definition cannot adopt it %s", what, later))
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
