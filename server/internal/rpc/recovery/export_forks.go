package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// onListForks returns the forks of those stores whose clusters this server leads.
func (r *Recoverer) onListForks(ctx context.Context, names []string) (map[string][]store.Fork, error) {
	v, forks := r.Realm.View(), map[string][]store.Fork{}
	for _, name := range names {
		if _, err := r.onLeader(ctx, v, name, func(st store.Store) { forks[name] = st.Forks() }); err != nil {
			return nil, err
		}
	}
	return forks, nil
}

// presentForks returns the argument of chooseSources, and finds the leaders.
func (x *export) presentForks(ctx context.Context, saved []savedState) (map[string][]store.Fork, error) {
	v, m := x.view, x.request
	names := slices.Sorted(maps.Keys(mostAdvanced(saved)))
	if only := m.GetStore(); only != "" {
		switch c, _ := v.StoreNamed(only); {
		case slices.Contains(names, only) || c != nil && c.Defined() == v.WholeName(m.GetCluster()):
		case c != nil:
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "store %s is in cluster %s now; name that cluster", only, c.Defined())
		default:
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "neither cluster %s nor its old site has a store %q%s", m.GetCluster(), only, fault.Suggest(only, names))
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name != only })
	}
	present := map[string][]store.Fork{}
	for server, forks := range askAll(ctx, x.Recoverer, v.Servers, listForksCall, names) {
		for name, list := range forks {
			if presentHistory(list).last >= presentHistory(present[name]).last { // a leader of the old site may answer, too
				present[name], x.leaders[name] = list, server
			}
		}
	}
	for _, name := range names {
		c, _ := v.StoreNamed(name)
		if _, known := present[name]; c != nil && !known {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "no leader of cluster %s says which messages store %s has kept; see perdure status, and try again", c.Name, name)
		} else if c == nil {
			present[name] = nil
			delete(x.leaders, name)
		}
	}
	return present, nil
}

// excludeUnforked handles the stores whose ids have not jumped since one of their states. If a move has taken the store from that state,
// it lacks nothing of it. If the store has always been in a cluster with sites, it was created later, because a promotion forks all stores.
// Otherwise the ids do not tell what it lacks. So excludeUnforked removes it from present, and returns a warning.
func (x *export) excludeUnforked(saved []savedState, present map[string][]store.Fork) (warnings []string) {
	left := map[string]string{}
	for _, k := range saved {
		k.Manifest.Stores = slices.DeleteFunc(k.Manifest.Stores, func(st statefile.StoreSummary) bool {
			c, defined := x.view.StoreNamed(st.Name)
			switch forks, asked := present[st.Name]; {
			case c == nil || !asked || st.LastID <= presentHistory(forks).last:
			case defined.MovedAfter(k.Manifest.Revision):
				return true
			case x.selects(&k) && st.Messages > 0 && (!c.HasSites() || defined.MovedFrom != 0):
				left[st.Name] = fmt.Sprintf("store %s is left out: its ids have not jumped in cluster %s, so they do not tell which messages it lacks; "+
					"compare it with perdure state export --store %[1]s of the file %[3]s on server %s", st.Name, c.Name, k.File, k.server)
			}
			return false
		})
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		delete(present, name)
		warnings = append(warnings, left[name])
	}
	return warnings
}
