package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// linksKey is the page of m.links. It exists while a link is paused.
const linksKey = "l"

// LinkView is a link.
type LinkView struct {
	Name        string
	Paused      bool
	PausedSince int64      // cluster time, ns since 1970
	Pairs       []PairView // in the order of realm.Link.Pairs
}

// PairView is one source and one destination of a link. The names of the two stores identify it.
type PairView struct {
	Link     string
	From, To LinkEnd
	Paused   bool
	realm.LinkRules
}

// LinkEnd is a store, and the cluster or part that has it.
type LinkEnd struct {
	ClusterID, StoreID uint64
	Cluster, Store     string
}

// Link returns the link of that name, or nil.
func (v *View) Link(name string) *LinkView {
	return find(v.Links, nil, name, func(l *LinkView) string { return l.Name })
}

// Pair returns the pair of two stores, or nil.
func (v *View) Pair(from, to string) *PairView { return v.pairs[realm.Pair{From: from, To: to}] }

// PauseLink pauses or resumes a link. That is state of the realm and not of its definition, so applying an old file does
// not undo it. It lasts while the link keeps its name. Repeating it is harmless.
type PauseLink struct {
	Name   string
	Paused bool
}

// Encode returns the command for the log.
func (c PauseLink) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_PauseLink{PauseLink: &statepb.CatalogPauseLink{Name: c.Name, Paused: c.Paused}}})
}

func (m *Machine) pauseLink(c *statepb.CatalogPauseLink, stamp int64) Result {
	if !m.names().links[c.GetName()] {
		return m.result(Refused, fmt.Sprintf("there is no link %q; it was deleted, or is not yet known here", c.GetName()))
	}
	paused := m.links.GetPaused()
	at := slices.IndexFunc(paused, func(p *statepb.CatalogPaused) bool { return p.GetName() == c.GetName() })
	switch {
	case c.GetPaused() == (at >= 0):
		r := m.result(OK, "")
		r.Unchanged = true
		return r
	case c.GetPaused():
		m.putPaused(append(paused, &statepb.CatalogPaused{Name: c.GetName(), Since: stamp}))
	default:
		m.putPaused(slices.Delete(paused, at, at+1))
	}
	m.extend()
	return m.result(OK, "")
}

// forgetPauses forgets the pauses of deleted links.
func (m *Machine) forgetPauses() {
	m.putPaused(slices.DeleteFunc(m.links.GetPaused(), func(p *statepb.CatalogPaused) bool { return !m.names().links[p.GetName()] }))
}

func (m *Machine) putPaused(paused []*statepb.CatalogPaused) {
	if m.links = (&statepb.CatalogLinks{Paused: paused}); len(paused) == 0 {
		m.remove(linksKey)
	} else {
		m.put(linksKey, m.links)
	}
}

// addLinks adds the links to a view that has its clusters.
func (v *View) addLinks(page *statepb.CatalogLinks, defined *names) {
	if len(defined.links) == 0 {
		return
	}
	since := map[string]int64{}
	for _, p := range page.GetPaused() {
		since[p.GetName()] = p.GetSince()
	}
	end := func(name string) (LinkEnd, *StoreView) {
		c := v.Cluster(defined.stores[name].cluster.Name)
		s := c.StoreByName(name)
		return LinkEnd{ClusterID: c.ID, StoreID: s.ID, Cluster: c.Name, Store: name}, s
	}
	v.pairs = map[realm.Pair]*PairView{}
	for i := range v.Realm.Links {
		l := &v.Realm.Links[i]
		pairs := slices.Collect(l.Pairs())
		out := LinkView{Name: l.Name, Pairs: make([]PairView, len(pairs))}
		out.PausedSince, out.Paused = since[l.Name]
		for j, names := range pairs {
			from, source := end(names.From)
			to, destination := end(names.To)
			p := &out.Pairs[j]
			*p = PairView{Link: l.Name, From: from, To: to, Paused: out.Paused, LinkRules: l.LinkRules}
			v.pairs[names], source.Outgoing, destination.Incoming = p, append(source.Outgoing, p), append(destination.Incoming, p)
		}
		v.Links = append(v.Links, out)
	}
}

func linkPages(links []realm.Link) (pages []*statepb.CatalogDefinedLink) {
	for _, l := range links {
		pages = append(pages, &statepb.CatalogDefinedLink{
			Name: l.Name, From: l.From, To: l.To, Matcher: l.Matcher, Relay: l.Relay,
			Limits: rulesPage(new(l.Limits())),
		})
	}
	return pages
}

func definedLinks(pages []*statepb.CatalogDefinedLink) (links []realm.Link) {
	for _, p := range pages {
		r := definedRules(p.GetLimits())
		links = append(links, realm.Link{Name: p.GetName(), From: p.GetFrom(), To: p.GetTo(), LinkRules: realm.LinkRules{
			Matcher: p.GetMatcher(), Relay: p.GetRelay(),
			MessageTTL: r.MessageTTL, MessageLimit: r.MessageLimit, ByteLimit: r.ByteLimit, DiscardNewest: r.DiscardNewest, DiscardRefuse: r.DiscardRefuse,
		}})
	}
	return links
}
