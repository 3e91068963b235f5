package catalog

import (
	"bytes"
	"errors"
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// define applies a definition. resize allows it to change the services of clusters.
func (m *Machine) define(c *statepb.CatalogApply, stamp int64, resize bool) Result {
	if n := len(m.revisions); n > 0 && bytes.Equal(m.revisions[n-1].Document, c.GetDocument()) {
		// The caller may repeat an Apply because the answer was lost. That must not look
		// like a conflict with another caller.
		return m.result(OK, "")
	}
	if c.GetCheck() && c.GetExpectedRevision() != m.meta.GetRevision() {
		return m.result(Conflict, fmt.Sprintf("the realm is at revision %v, not %v; look at what changed and apply again",
			usertext.Revision(m.meta.GetRevision()), usertext.Revision(c.GetExpectedRevision())))
	}
	if m.abandoned(c) {
		return m.result(Conflict, "the realm has changed since the messages were counted, so nothing was applied; apply again")
	}
	next := definition(c.GetDefinition())
	if err := next.Validate(); err != nil {
		return invalid(m.meta.GetRevision(), err)
	}
	if c.GetMoves() && m.level() < LevelMove {
		return m.belowMoves()
	}
	kept := m.current // with the stores that can move
	if !c.GetMoves() {
		kept = realm.WithoutLeavers(m.current, next)
	}
	next = realm.Keeping(kept, next)
	r := evaluate(kept, next, resize, m.level())
	if r.Code == OK && kept != m.current {
		r.Changes = append(r.Changes, realm.Diff(m.current, kept)...)
	}
	if level, what := LevelOf(next); r.Code == OK && m.level() < level {
		return m.result(Refused, fmt.Sprintf("%s needs level %d, and the realm has level %d", what, level, m.level()))
	}
	if r.Code == OK && len(m.meta.GetSites())+len(next.Sites) > 0 {
		r = m.View().judgeSites(next, r)
	}
	if r.Code == OK && resize {
		r = m.checkReplicas(next, r)
	}
	if r.Code == OK && len(m.access.GetReadOnly()) > 0 {
		if closed := m.View().Closed(next); closed != nil {
			return m.result(ReadOnly, "nothing was changed: "+closed.Why)
		}
	}
	if r.Code != OK {
		r.Revision = m.meta.GetRevision()
		return r
	}
	m.meta.Revision++
	before := m.current
	m.current, m.defined = next, nil
	if resize {
		m.moveServices(before, m.placeSites(before))
	}
	moved := m.movedStores(kept)
	m.addRevision(Revision{Number: m.meta.GetRevision(), Stamp: stamp, File: c.GetFile(), Document: c.GetDocument(), Moves: c.GetMoves()})
	m.pack()
	m.number()
	m.forgetPauses()
	m.removePasswords(before)
	m.recordMoves(moved)
	m.followCore()
	if needsExtended(m.current) {
		m.extend()
	}
	m.putMeta()
	r.Revision = m.meta.GetRevision()
	return r
}

// evaluate returns the result of replacing current by next.
func evaluate(current, next *realm.Realm, resize bool, level Level) Result {
	if problems := realm.CheckChangeWith(current, next, realm.Permitted{Services: resize, Matchers: level >= LevelQueues}); len(problems) > 0 {
		return Result{Code: Invalid, Problems: problems, Detail: "the change is not possible; see the problems"}
	}
	return Result{Code: OK, Changes: realm.Diff(current, next), Problems: next.Warnings()}
}

func invalid(revision uint64, err error) Result {
	r := Result{Code: Invalid, Revision: revision, Detail: "the definition is not valid; see the problems"}
	if problems := (*realm.Problems)(nil); errors.As(err, &problems) {
		r.Problems = *problems
	} else {
		r.Problems = []realm.Problem{{Path: "document", Message: err.Error()}}
	}
	return r
}

// number assigns ids to the new elements of the current definition, and forgets the ids
// of deleted ones.
func (m *Machine) number() {
	old, defined := m.clusters, m.names()
	m.clusters = nil
	known := make(map[string]*statepb.CatalogCluster, len(old))
	for _, was := range old {
		if defined.clusters[was.GetName()] == nil {
			m.remove(clusterKey(was.GetId()))
			continue
		}
		known[was.GetName()] = was
		m.clusters = append(m.clusters, was)
	}
	for i := range m.current.Clusters {
		c := &m.current.Clusters[i]
		m.numberCluster(c, known[c.Name])
	}
	for _, page := range m.clusters {
		m.numberBuiltinStores(page)
	}
	var endpoints []*statepb.CatalogEndpoint
	numbered := map[string]bool{}
	for _, was := range m.endpoints {
		if defined.endpoints[was.GetName()] == nil {
			m.remove(endpointKey(was.GetId()))
			continue
		}
		numbered[was.GetName()] = true
		endpoints = append(endpoints, was)
	}
	m.endpoints = endpoints
	for _, e := range m.current.Endpoints {
		if !numbered[e.Name] {
			m.numberEndpoint(e.Name)
		}
	}
}

// numberCluster assigns ids to the new elements of a cluster. page has the existing
// ids; it is nil for a new cluster.
func (m *Machine) numberCluster(c *realm.Cluster, page *statepb.CatalogCluster) {
	if page == nil {
		m.meta.LastCluster = max(m.meta.GetLastCluster()+1, FirstCluster)
		page = &statepb.CatalogCluster{Id: m.meta.GetLastCluster(), Name: c.Name, Created: m.meta.GetRevision(), Active: m.firstActive(c)}
		m.seatAll(page, c)
		m.clusters = append(m.clusters, page)
	}
	page.BornSync = page.GetBornSync() && c.Standby == realm.StandbySync
	known := make(map[string]*statepb.CatalogStore, len(page.GetStores()))
	for _, was := range page.GetStores() {
		known[was.GetName()] = was
	}
	stores := make([]*statepb.CatalogStore, 0, len(c.Stores))
	for i := range c.Stores {
		stores = append(stores, m.numberStore(&c.Stores[i], known[c.Stores[i].Name]))
	}
	page.Stores = stores
	m.put(clusterKey(page.GetId()), page)
}

// seatAll gives all services of a cluster the seats with which a new group begins. It begins without those
// that have no vote.
func (m *Machine) seatAll(page *statepb.CatalogCluster, c *realm.Cluster) {
	page.Replicas, page.Claims, page.BornSync = nil, nil, c.Standby == realm.StandbySync
	for _, s := range c.Services {
		page.Replicas = append(page.Replicas, &statepb.CatalogReplica{Service: s.Name, Id: newSeat(page, !m.votes(page, &s))})
	}
}

// newSeat returns the next replica id of a cluster. A late replica never runs: the group gives its seat another one.
func newSeat(page *statepb.CatalogCluster, late bool) uint64 {
	page.LastReplica++
	if late {
		page.Claims = append(page.Claims, &statepb.CatalogClaimed{Replica: page.GetLastReplica(), Tag: nobody})
	}
	return page.GetLastReplica()
}

// numberStore is numberCluster for a store.
func (m *Machine) numberStore(s *realm.Store, page *statepb.CatalogStore) *statepb.CatalogStore {
	if page == nil {
		page = &statepb.CatalogStore{Name: s.Name, Created: m.meta.GetRevision()}
		if builtin := m.level() >= LevelClose && realm.IsBuiltinLetters(s.Name); !builtin {
			m.meta.LastStore++
			page.Id = m.meta.GetLastStore()
		}
	}
	known := make(map[string]*statepb.CatalogDurable, len(page.GetDurables()))
	for _, was := range page.GetDurables() {
		known[was.GetName()] = was
	}
	durables := make([]*statepb.CatalogDurable, 0, len(s.Durables))
	for _, d := range s.Durables {
		was := known[d.Name]
		if was == nil {
			m.meta.LastDurable++
			was = &statepb.CatalogDurable{Id: m.meta.GetLastDurable(), Name: d.Name, Created: m.meta.GetRevision()}
		}
		durables = append(durables, was)
	}
	page.Durables = durables
	return page
}

// numberBuiltinStores assigns ids to the new built-in stores of a cluster, after all other stores have theirs.
// So a definition gives its own stores the same ids in each new realm, with or without built-in stores.
// A publisher names its store by id when it continues its session after a restore.
func (m *Machine) numberBuiltinStores(page *statepb.CatalogCluster) {
	for _, s := range page.GetStores() {
		if s.GetId() == 0 {
			m.meta.LastStore++
			s.Id = m.meta.GetLastStore()
			m.put(clusterKey(page.GetId()), page)
		}
	}
}

func (m *Machine) numberEndpoint(name string) {
	m.meta.LastEndpoint++
	page := &statepb.CatalogEndpoint{Id: m.meta.GetLastEndpoint(), Name: name, Created: m.meta.GetRevision()}
	m.endpoints = append(m.endpoints, page)
	m.put(endpointKey(page.GetId()), page)
}
