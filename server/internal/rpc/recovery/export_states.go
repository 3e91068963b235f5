package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store/statefile"
)

// statesResponse is what a server has set aside of a cluster.
type statesResponse struct {
	Promotions catalog.Promotions `json:"promotions"` // of its view
	Pending    bool               `json:"pending"`    // it has copies that are not in a file yet
	Epochs     map[uint64]uint16  `json:"epochs"`     // by the ids of clusters that were formed again; it has no copy from an earlier one
	States     []states.SiteState `json:"states"`
	Others     []states.SiteState `json:"others"` // of other clusters, or of lost revisions; a store may have moved there
	Unreadable []string           `json:"bad"`
}

func (r *Recoverer) onListStates(ctx context.Context, cluster string) (a statesResponse, err error) {
	v := r.Realm.View()
	if v == nil {
		return a, nil
	}
	if c := v.ClusterOrPart(cluster); c != nil {
		cluster = c.Name // the first part has two names
	}
	a.Promotions, a.Pending = v.Promotions, r.hasUnsavedCopy(ctx, v, cluster) // before the files are listed: a copy may just become one
	a.Epochs = map[uint64]uint16{}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; formedAgain(c) && !r.Repair.KeepsOutdated(c) {
			a.Epochs[c.ID] = c.Epoch
		}
	}
	all, bad := r.States.SiteStates()
	for _, state := range all {
		if state.Cut() && state.Of(cluster) {
			a.States = append(a.States, state)
		} else {
			a.Others = append(a.Others, state)
		}
	}
	a.Unreadable = bad
	return a, nil
}

// formedAgain reports whether the present epoch of a cluster began with a new group, as after the promotion of that cluster alone.
func formedAgain(c *catalog.ClusterView) bool { return c.Epoch > 0 && !c.InPlace }

// hasUnsavedCopy reports whether this server has a copy that may have messages of a cluster's stores, and that is not in a file yet.
func (r *Recoverer) hasUnsavedCopy(ctx context.Context, v *catalog.View, name string) bool {
	copies := func(c catalog.ClusterView) bool { return r.Repair.SetsAside(v, c.Defined()) }
	if r.Repair.SetsAside(v, v.WholeName(name)) || slices.ContainsFunc(v.Clusters, copies) {
		return true
	}
	moved := false // a cluster without sites keeps the stores of a lost revision until they are in a file
	for _, h := range r.Services.All() {
		c := v.ClusterByID(h.Known.ID)
		if c == nil || !h.Running() || h.Revision.Load() >= v.Revision || c.Defined() == v.WholeName(name) {
			continue
		}
		if h.Group.Do(ctx, func(cluster.Now) {
			for _, st := range h.Core.Stats() {
				moved = moved || c.Store(st.ID) == nil && hasStore(v, name, st.Name)
			}
		}) != nil {
			return true
		}
	}
	return moved
}

// hasStore reports whether a cluster or a part has a store now.
func hasStore(v *catalog.View, cluster, store string) bool {
	c, _ := v.StoreNamed(store)
	return c != nil && (c.Defined() == cluster || c == v.ClusterOrPart(cluster))
}

// findStates asks all servers for the states that they have set aside, and chooses the promotion. The warnings say why these may not be all.
func (x *export) findStates(ctx context.Context) (saved []savedState, warnings []string, err error) {
	v, name := x.view, x.request.GetCluster()
	answers := askAll(ctx, x.Recoverer, v.Servers, listStatesCall, name)
	var away, busy []string
	var all []savedState
	for _, srv := range v.Servers {
		a, answered := answers[srv.ID]
		switch returned, missed := a.Promotions.Covers(v.Promotions), missedEpoch(v, srv.ID, name, a.Epochs); {
		case !returned && mayHaveLost(v, srv.Name, name), missed && !answered:
			away = append(away, srv.Name)
		case returned && a.Pending, missed:
			busy = append(busy, srv.Name)
		}
		for i, state := range append(a.States, a.Others...) {
			whole := *state.Manifest
			whole.Stores = slices.Clone(whole.Stores)
			all = append(all, savedState{server: srv.Name, serverID: srv.ID, SiteState: states.SiteState{File: state.File, Manifest: &whole}})
			own, stores := i < len(a.States), len(state.Manifest.Stores)
			if x.keepClusterStores(&state, own) || own {
				saved = append(saved, savedState{srv.Name, srv.ID, state, len(state.Manifest.Stores) == stores})
			}
		}
		for _, why := range a.Unreadable {
			warnings = append(warnings, "a state that was set aside cannot be read: "+why)
		}
	}
	x.savedStores = mostAdvanced(all)
	if len(away) > 0 {
		warnings = append(warnings, "these servers of the old site have not returned yet, and may have lost messages that no other server has: "+strings.Join(away, ", ")+"; start them with their data")
	}
	if len(busy) > 0 {
		warnings = append(warnings, "these servers have not set their data aside yet: "+strings.Join(busy, ", ")+"; see perdure status, and try again later")
	}
	x.choosePromotion(saved)
	switch {
	case slices.ContainsFunc(saved, func(k savedState) bool { return x.selects(&k) }):
	case len(warnings) > 0:
		return nil, nil, fault.SiteRefused("it is not known yet which messages of cluster %s are lost: %s", name, strings.Join(warnings, "; "))
	case v.ClusterOrPart(name) == nil:
		return nil, nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER,
			"no cluster %q in the realm's revision %v, and no server has set one of that name aside", name, usertext.Revision(v.Revision))
	default:
		which := "a promotion"
		if len(saved) > 0 {
			which = fmt.Sprintf("promotion %d (the numbers may skip, and perdure status names those with files)", x.promotion)
		}
		warnings = append(warnings, "no server keeps a state of cluster "+name+" from before "+which+
			": the old site had none, has lost its data, or the files were discarded; if you have a disk of that site, start its server with it, "+
			"and repeat the command; otherwise nothing can be recovered, and you can continue with perdure site switch")
	}
	return saved, warnings, nil
}

// keepClusterStores leaves those stores in a state that belong to the cluster, and reports whether there are any. A store belongs to the cluster that
// has it now, wherever the old site had moved it. own says that a promotion has left the state, and that it is of this cluster.
func (x *export) keepClusterStores(state *states.SiteState, own bool) bool {
	m := state.Manifest
	ours := func(st statefile.StoreSummary) bool { return hasStore(x.view, x.request.GetCluster(), st.Name) }
	all := x.request.GetMark() && (own || slices.ContainsFunc(m.Stores, ours)) // a mark is for the whole file
	m.Stores = slices.DeleteFunc(m.Stores, func(st statefile.StoreSummary) bool {
		switch home, _ := x.view.StoreNamed(st.Name); {
		case home == nil:
			return !own
		case all || ours(st):
			return !state.Cut() && home.Name == m.Cluster // it has only lost a definition, and keeps its messages
		case own && st.Messages > 0 && !state.Of(home.Defined()):
			x.note("store %s is in cluster %s now; name that cluster for its messages", st.Name, home.Defined())
		}
		return true
	})
	return len(m.Stores) > 0
}

// choosePromotion takes the one of the request, or the newest one that has left data of the cluster behind.
func (x *export) choosePromotion(saved []savedState) {
	if x.promotion = x.request.GetPromotion(); x.promotion != 0 {
		return
	}
	for _, c := range x.view.Parts(x.view.WholeName(x.request.GetCluster())) {
		x.promotion = max(x.promotion, c.Era)
	}
	for _, k := range saved {
		x.promotion = max(x.promotion, k.Promotion)
	}
	for _, k := range saved {
		if !x.selects(&k) {
			x.note("servers also keep data from before promotion %d; --promotion %[1]d selects its losses", k.Promotion)
		}
	}
	x.promotion = cmp.Or(x.promotion, x.view.Promotions.Number())
}

// mayHaveLost reports whether a server is outside the site of the newest promotion, and may have had the stores of a cluster.
// They may have moved to any other cluster.
func mayHaveLost(v *catalog.View, server, cluster string) bool {
	site := v.SiteOf(server)
	if site != nil && v.Promotions[site.Index] == v.Promotions.Number() {
		return false
	}
	return site != nil && v.ClusterOrPart(cluster) == nil || slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool {
		return slices.ContainsFunc(c.All(), func(svc catalog.ServiceView) bool { return svc.ServerName == server })
	})
}

// missedEpoch reports whether a cluster was formed again without a server, and that may still have its old copy. The stores
// of a cluster with sites may have moved to the named one since. has is statesResponse.Epochs.
func missedEpoch(v *catalog.View, server uint64, cluster string, has map[uint64]uint16) bool {
	return slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool {
		return formedAgain(&c) && has[c.ID] < c.Epoch && (c.HasSites() || c.Defined() == v.WholeName(cluster)) &&
			slices.ContainsFunc(c.All(), func(svc catalog.ServiceView) bool { return svc.ServerID == server && svc.Late })
	})
}
