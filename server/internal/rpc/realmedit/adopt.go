package realmedit

import (
	"context"
	"maps"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/store"
)

// madeQuery asks which durables of these names in a store were created by subscribers.
type madeQuery struct {
	Cluster uint64   `json:"cluster"`
	Store   uint64   `json:"store"`
	Names   []string `json:"names"`
	Maps    bool     `json:"maps,omitempty"` // also all its maps, because a link is to lead there
}

// madeAnswer lists them, for the clusters that the answering server leads.
type madeAnswer struct {
	Leads []uint64     `json:"leads"`
	Made  []realm.Made `json:"made"`
}

// localDynamicDurables answers queries about the clusters that this server leads.
func (ed *Editor) localDynamicDurables(ctx context.Context, queries []madeQuery) (a madeAnswer, _ error) {
	v := ed.Realm.View()
	for _, q := range queries {
		c := v.ClusterByID(q.Cluster)
		for _, h := range ed.Services.Of(q.Cluster) {
			if c == nil || !h.Leads() {
				continue
			}
			err := h.Group.Do(ctx, func(cluster.Now) {
				st, ok := h.Core.Store(q.Store)
				names := slices.Clip(q.Names)
				if q.Maps {
					h.Core.Durables(q.Store, func(d store.Durable) bool {
						if d.Kind() == durable.KindMap && !slices.Contains(q.Names, d.Name()) {
							names = append(names, d.Name())
						}
						return true
					})
				}
				for _, name := range names {
					if d, made := h.Core.DurableByName(q.Store, name); ok && made && d.Dynamic() {
						rules := translate.RealmRules(c, d.Rules())
						rules.DiscardFailed = rules.MaxDeliveries > 0 && h.Core.LetterStore(d) == 0
						a.Made = append(a.Made, realm.Made{
							Cluster: c.Name, Store: st.Name(), Name: name, Kind: translate.RealmKind(d.Kind()), Matcher: d.Matcher(), Key: rules.Key, Rules: rules.Text(),
						})
					}
				}
			})
			if err == nil {
				a.Leads = append(a.Leads, q.Cluster)
			}
		}
	}
	return a, nil
}

// dynamicDurables returns the durables that subscribers created under names that next newly lists, and
// their maps in the stores that next makes destinations of links.
// It also returns the clusters whose leader did not answer.
func (ed *Editor) dynamicDurables(ctx context.Context, v *catalog.View, next *realm.Realm) (made []realm.Made, silent []string) {
	queries := map[uint64][]madeQuery{} // by server
	asked, fed := map[uint64]string{}, next.Destinations()
	for i := range next.Clusters {
		c := v.Cluster(next.Clusters[i].Name)
		if c == nil {
			continue
		}
		for _, q := range newlyListed(c, &next.Clusters[i], fed) {
			asked[c.ID] = c.Name
			for id := range c.Servers() {
				queries[id] = append(queries[id], q)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	for _, a := range peers.Gather(maps.Keys(queries), func(server uint64) (madeAnswer, error) { return madeCall.Ask(ctx, ed.Peers, server, queries[server]) }) {
		made = append(made, a.Made...)
		for _, c := range a.Leads {
			delete(asked, c)
		}
	}
	for _, name := range asked {
		silent = append(silent, name)
	}
	slices.Sort(silent)
	return made, silent
}

// newlyListed returns a query for each store of a cluster in which next lists durables
// that the present definition does not, or that gets its first link. fed has the next destinations.
func newlyListed(c *catalog.ClusterView, next *realm.Cluster, fed map[string]bool) (queries []madeQuery) {
	for _, st := range next.Stores {
		was := c.StoreByName(st.Name)
		if was == nil {
			continue
		}
		q := madeQuery{Cluster: c.ID, Store: was.ID, Maps: fed[st.Name] && !st.IndependentMaps && (len(was.Incoming) == 0 || was.IndependentMaps)}
		for _, d := range st.Durables {
			if was.Durable(d.Name) == nil {
				q.Names = append(q.Names, d.Name)
			}
		}
		if len(q.Names) > 0 || q.Maps {
			queries = append(queries, q)
		}
	}
	return queries
}
