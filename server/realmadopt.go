package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

// unplacedNow says what of its definition the cluster of a leader does not have yet, and why.
func (h *hosted) unplacedNow() (notes []string) {
	if text := h.changing.Load(); text != nil {
		notes = append(notes, *text)
	}
	if list := h.unadopted.Load(); list != nil {
		notes = append(notes, *list...)
	}
	return notes
}

// adopt turns durables that subscribers created into those that the definition lists
// under the same names. It records in h which durables are still missing, and why. The
// next pass tries those again.
func (r *reconciler) adopt(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) {
	var list []store.Unplaced
	suspended := false
	if err := h.group.Do(ctx, func(cluster.Now) {
		list, suspended = h.service.Unplaced(deployment(v.Revision, c)), h.service.Suspended()
	}); err != nil {
		return
	}
	var later string
	if slices.ContainsFunc(list, func(u store.Unplaced) bool { return u.Conflict == "" }) {
		if suspended {
			later = "while " + suspendedText(c.Name)
		} else if why := r.server.lacking(ctx, featureAdoptDurable, serversOf(c), askAlways).until(); why != "" {
			later = "until " + why
		}
	}
	var notes []string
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
		result, err := propose(ctx, h.group, store.AppendAdoptDurable(nil, u.Adopt))
		switch {
		case err != nil:
			notes = append(notes, fmt.Sprintf("%s: %v; it is tried again", what, err))
		case result.Code != store.OK:
			notes = append(notes, fmt.Sprintf("%s: %s; it is tried again", what, result.Detail))
		default:
			r.server.logger.Info("durable adopted", "cluster", c.Name, "store", u.Store, "durable", u.Adopt.Durable.Name)
		}
	}
	if was := h.unplacedNow(); len(notes) > 0 && !slices.Equal(was, notes) {
		r.server.logger.Warn("the definition's durables are not all there", "cluster", c.Name, "revision", v.Revision, "why", strings.Join(notes, "; "))
	}
	if len(notes) == 0 {
		h.unadopted.Store(nil)
		return
	}
	h.unadopted.Store(&notes)
}

// unplaced returns which durables of the definition a cluster lacks, and why. If the
// leader runs a version that does not check this, a follower does.
func (s *Server) unplaced(ctx context.Context, v *catalog.View, c *catalog.ClusterView) (notes []string) {
	for _, h := range s.of(c.ID) {
		if !h.running() {
			continue
		}
		if h.group.Leads() {
			return h.unplacedNow()
		}
		var list []store.Unplaced
		err := h.group.Do(ctx, func(cluster.Now) { list = h.service.Unplaced(deployment(v.Revision, c)) })
		leader, _ := h.group.Leader()
		if err != nil || len(list) == 0 || leader == 0 || len(s.lacking(ctx, featureAdoptDurable, map[uint64]string{leader: ""}, askAlways)) == 0 {
			continue
		}
		for _, u := range list {
			notes = append(notes, fmt.Sprintf("durable %s of store %s is still the one that a subscriber made: the definition cannot adopt it while the leader runs an earlier version; upgrade all servers of the cluster",
				u.Adopt.Durable.Name, u.Store))
		}
		return notes
	}
	return nil
}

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

// madeHere answers queries about the clusters that this server leads.
func (s *Server) madeHere(ctx context.Context, queries []madeQuery) (a madeAnswer, _ error) {
	v := s.realm.view()
	for _, q := range queries {
		c := v.ClusterByID(q.Cluster)
		for _, h := range s.of(q.Cluster) {
			if c == nil || !h.leads() {
				continue
			}
			err := h.group.Do(ctx, func(cluster.Now) {
				st, ok := h.service.Store(q.Store)
				for _, name := range q.Names {
					if d, made := h.service.DurableByName(q.Store, name); ok && made && d.Dynamic() {
						a.Made = append(a.Made, realm.Made{Cluster: c.Name, Store: st.Name(), Name: name, Kind: realmKind(d.Kind()), Matcher: d.Matcher(), Key: d.Rules().GetKey()})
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

// made returns the durables that subscribers created under names that next newly lists.
// It also returns the clusters whose leader did not answer: it runs an earlier version,
// or there is none.
func (s *Server) made(ctx context.Context, v *catalog.View, next *realm.Realm) (made []realm.Made, silent []string) {
	queries := map[uint64][]madeQuery{} // by server
	asked := map[uint64]string{}
	for i := range next.Clusters {
		c := v.Cluster(next.Clusters[i].Name)
		if c == nil {
			continue
		}
		for _, q := range newlyListed(c, &next.Clusters[i]) {
			asked[c.ID] = c.Name
			for id := range serversOf(c) {
				queries[id] = append(queries[id], q)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, featurePatience)
	defer cancel()
	for _, a := range gather(maps.Keys(queries), func(server uint64) (madeAnswer, error) { return madeCall.ask(ctx, s, server, queries[server]) }) {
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
	for i := range c.Stores {
		st := next.Store(c.Stores[i].Name)
		if st == nil {
			continue
		}
		q := madeQuery{Cluster: c.ID, Store: c.Stores[i].ID}
		for _, d := range st.Durables {
			if c.Stores[i].Durable(d.Name) == nil {
				q.Names = append(q.Names, d.Name)
			}
		}
		if len(q.Names) > 0 {
			queries = append(queries, q)
		}
	}
	return queries
}
