package catalog

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// Part is the realm, a cluster or a store, by ids. It is the realm if both are 0, and a
// cluster if Store is 0.
type Part struct{ Cluster, Store uint64 }

// SetAccess makes a part of the realm read-only or read-write, as an operator wants it. That
// holds until the next switch of a window of that part.
type SetAccess struct {
	Part
	ReadOnly bool
}

// Switch says which parts are read-only from now on, whatever the parts around them are. That
// depends on time zones, so the leader computes it, from the view of Revision and Changes.
type Switch struct {
	Revision, Changes uint64
	Time              int64 // for which it was computed, nanoseconds since 1970
	ReadOnly          []ReadOnlyPart
}

// ReadOnlyPart is a part that is read-only.
type ReadOnlyPart struct {
	Part
	Until int64  // nanoseconds since 1970; 0 if only an operator ends it
	Why   string // for people
}

// Hand is what an operator has set last for a part.
type Hand struct {
	ReadOnly bool
	At       int64 // cluster time, nanoseconds since 1970
}

// Access says what is read-only in a view, and what operators have set.
type Access struct {
	Hands    map[Part]Hand
	ReadOnly []ReadOnlyPart // of the last Switch
	Time     int64          // of the last Switch
}

// Encode returns the command for the log.
func (c SetAccess) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_SetAccess{SetAccess: &statepb.CatalogSetAccess{
		Cluster: c.Cluster, Store: c.Store, ReadOnly: c.ReadOnly,
	}}})
}

// Encode returns the command for the log.
func (c Switch) Encode() []byte {
	s := &statepb.CatalogSwitch{Revision: c.Revision, Changes: c.Changes, Time: c.Time}
	for _, r := range c.ReadOnly {
		s.ReadOnly = append(s.ReadOnly, &statepb.CatalogReadOnly{Cluster: r.Cluster, Store: r.Store, Until: r.Until, Why: r.Why})
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Switch{Switch: s}})
}

// accessKey is the page of m.access. It exists since the first SetAccess or Switch.
const accessKey = "a"

func (m *Machine) putAccess(a *statepb.CatalogAccess) Result {
	m.access = a // replaced, because views share it
	m.put(accessKey, a)
	m.extend()
	return m.result(OK, "")
}

func (m *Machine) setAccess(c *statepb.CatalogSetAccess, stamp int64) Result {
	v, set := m.View(), Part{c.GetCluster(), c.GetStore()}
	name, ok := v.partName(set)
	if !ok {
		return m.result(Refused, fmt.Sprintf("there is no cluster %d with store %d; it was deleted, or is not yet known here", c.GetCluster(), c.GetStore()))
	}
	next := &statepb.CatalogAccess{ReadOnly: m.access.GetReadOnly(), Time: m.access.GetTime()}
	for _, h := range m.access.GetHands() {
		part := Part{h.GetSet().GetCluster(), h.GetSet().GetStore()}
		if _, ok := v.partName(part); ok && part != set {
			next.Hands = append(next.Hands, h)
		}
	}
	// Without windows, everything is read-write anyway. Windows that are defined later apply at once.
	if c.GetReadOnly() || len(v.windows(name)) > 0 {
		next.Hands = append(next.Hands, &statepb.CatalogHand{Set: c, At: stamp})
	}
	return m.putAccess(next)
}

// windows returns the windows of a part by its name.
func (v *View) windows(name []string) []realm.Window {
	switch {
	case v.Realm == nil:
		return nil
	case len(name) == 0:
		return v.Realm.ReadWrite
	case len(name) == 1:
		return v.Realm.Cluster(name[0]).ReadWrite
	}
	return v.Realm.Cluster(name[0]).Store(name[1]).ReadWrite
}

func (m *Machine) switchAccess(c *statepb.CatalogSwitch) Result {
	if c.GetRevision() != m.meta.GetRevision() || c.GetChanges() != m.extended.GetChanges() {
		return m.result(Conflict, "the realm was changed meanwhile")
	}
	return m.putAccess(&statepb.CatalogAccess{Hands: m.access.GetHands(), ReadOnly: c.GetReadOnly(), Time: c.GetTime()})
}

// partName returns the names of a part's cluster and store, as far as it has them, and reports
// whether there is such a part.
func (v *View) partName(p Part) (name []string, ok bool) {
	if p == (Part{}) {
		return nil, true
	}
	c := v.ClusterByID(p.Cluster)
	if c == nil {
		return nil, false
	}
	if p.Store == 0 {
		return []string{c.Name}, true
	}
	st := c.Store(p.Store)
	if st == nil {
		return nil, false
	}
	return []string{c.Name, st.Name}, true
}

// Closed returns a read-only part that a definition changes, or nil if it changes none. The
// services may always change, so that lost ones can be replaced.
func (v *View) Closed(next *realm.Realm) *ReadOnlyPart {
	if len(v.Access.ReadOnly) == 0 {
		return nil
	}
	before, after := definedParts(v.Realm), definedParts(next)
	relinked := v.relinked(next)
	for i := range v.Access.ReadOnly {
		r := &v.Access.ReadOnly[i]
		if name, ok := v.partName(r.Part); ok && (relinked[r.Part] || !sameMessage(before[partKey(name)], after[partKey(name)])) {
			return r
		}
	}
	return nil
}

// relinked returns the stores whose links a definition changes, and their clusters.
func (v *View) relinked(next *realm.Realm) map[Part]bool {
	parts, stores := map[Part]bool{}, realm.Relinked(v.Realm, next)
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for j := range c.Stores {
			if s := &c.Stores[j]; stores[s.Name] {
				parts[Part{c.ID, s.ID}], parts[Part{Cluster: c.ID}] = true, true
			}
		}
	}
	return parts
}

// partKey makes a name from partName comparable.
func partKey(name []string) (key [2]string) {
	copy(key[:], name)
	return key
}

// definedParts returns what a definition says about each part, without services.
func definedParts(r *realm.Realm) map[[2]string]proto.Message {
	if r == nil {
		return nil
	}
	page := definitionPage(r)
	parts := map[[2]string]proto.Message{{}: page}
	for _, c := range page.GetClusters() {
		c.Services = nil
		parts[[2]string{c.GetName()}] = c
		for _, s := range c.GetStores() {
			parts[[2]string{c.GetName(), s.GetName()}] = s
		}
	}
	return parts
}

func sameMessage(a, b proto.Message) bool {
	return (a == nil) == (b == nil) && (a == nil || bytes.Equal(encode(a), encode(b)))
}

func (m *Machine) viewAccess() Access {
	a := Access{Hands: map[Part]Hand{}, Time: m.access.GetTime()}
	for _, h := range m.access.GetHands() {
		a.Hands[Part{h.GetSet().GetCluster(), h.GetSet().GetStore()}] = Hand{ReadOnly: h.GetSet().GetReadOnly(), At: h.GetAt()}
	}
	for _, r := range m.access.GetReadOnly() {
		a.ReadOnly = append(a.ReadOnly, ReadOnlyPart{Part: Part{r.GetCluster(), r.GetStore()}, Until: r.GetUntil(), Why: r.GetWhy()})
	}
	return a
}

// Of returns what makes a part read-only by itself, or nil.
func (a *Access) Of(p Part) *ReadOnlyPart {
	if i := slices.IndexFunc(a.ReadOnly, func(r ReadOnlyPart) bool { return r.Part == p }); i >= 0 {
		return &a.ReadOnly[i]
	}
	return nil
}

func windowPages(windows []realm.Window) (pages []*statepb.CatalogWindow) {
	for _, w := range windows {
		pages = append(pages, &statepb.CatalogWindow{Days: uint32(w.Days), From: uint32(w.From), To: uint32(w.To), Zone: w.Zone})
	}
	return pages
}

func definedWindows(pages []*statepb.CatalogWindow) (windows []realm.Window) {
	for _, p := range pages {
		windows = append(windows, realm.Window{Days: realm.Days(narrow(p.GetDays())), From: int(p.GetFrom()), To: int(p.GetTo()), Zone: p.GetZone()})
	}
	return windows
}
