package realmedit

import (
	"context"
	"maps"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/translate"
)

// madeQuery asks which durables of these names in a store were created by subscribers.
type madeQuery struct {
	Cluster uint64   `json:"cluster"`
	Store   uint64   `json:"store"`
	Names   []string `json:"names"`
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
				st, ok := h.Machine.Store(q.Store)
				for _, name := range q.Names {
					if d, made := h.Machine.DurableByName(q.Store, name); ok && made && d.Dynamic() {
						a.Made = append(a.Made, realm.Made{Cluster: c.Name, Store: st.Name(), Name: name, Kind: translate.RealmKind(d.Kind()), Matcher: d.Matcher(), Key: d.Rules().GetKey()})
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

// dynamicDurables returns the durables that subscribers created under names that next newly lists.
// It also returns the clusters whose leader did not answer: it runs an earlier version,
// or there is none.
func (ed *Editor) dynamicDurables(ctx context.Context, v *catalog.View, next *realm.Realm) (made []realm.Made, silent []string) {
	queries := map[uint64][]madeQuery{} // by server
	asked := map[uint64]string{}
	for i := range next.Clusters {
		c := v.Cluster(next.Clusters[i].Name)
		if c == nil {
			continue
		}
		for _, q := range newlyListed(c, &next.Clusters[i]) {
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
// that the present definition does not.
func newlyListed(c *catalog.ClusterView, next *realm.Cluster) (queries []madeQuery) {
	for _, st := range next.Stores {
		was := c.StoreByName(st.Name)
		if was == nil {
			continue
		}
		q := madeQuery{Cluster: c.ID, Store: was.ID}
		for _, d := range st.Durables {
			if was.Durable(d.Name) == nil {
				q.Names = append(q.Names, d.Name)
			}
		}
		if len(q.Names) > 0 {
			queries = append(queries, q)
		}
	}
	return queries
}
