package store

import (
	"cmp"
	"math"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A deleted durable or store leaves the machine at once, so no reader finds it, and its name is free. Chores take over its large parts.

// releaseAll releases the messages of a durable that is being deleted, or leaves them to a chore.
func (m *Machine) releaseAll(d *durableState) error {
	if m.level < LevelPieces || d.pending.Len() <= m.few() {
		_, err := m.remove(d, 0, ^message.ID(0))
		return err
	}
	d.noteLeaving(0, ^message.ID(0))
	done, err := m.releasePiece(d.store, &d.pending, &m.effort)
	if done || err != nil {
		return err
	}
	forget := m.forgetPage(pagePending, d.id)
	d.pending.Pages(forget)
	d.pending.Tracker().Keys(forget)
	c := &chore{kind: choreRelease, store: d.store.id, ids: new(d.pending)}
	d.pending = durable.Pending{}
	c.ids.Move() // the ids of a retention and of an outlet may return at any time
	for _, o := range m.chores.list {
		if o.kind == choreRelease {
			c.owner = max(c.owner, o.owner+1)
		}
	}
	m.chores.add(c)
	return nil
}

// releasePiece releases the first messages of a deleted durable.
func (m *Machine) releasePiece(s *storeState, ids *durable.Pending, e *effort) (done bool, err error) {
	last := e.reach(&s.index, ids, Range{0, ids.Last()}, 0)
	s.crammed, s.spare = false, spare{}
	ids.Runs(0, last, func(first message.ID, n uint64) bool {
		err = m.releaseRun(s, first, n)
		return err == nil
	})
	ids.RemoveRange(0, last)
	return ids.Len() == 0, err
}

// leaveTable leaves the keys of a durable that is being deleted to a chore, if they are many.
func (m *Machine) leaveTable(d *durableState) {
	t := &d.extensions().table
	if m.level < LevelPieces || t.root == nil || uint64(t.root.count) <= m.few() || t.dropLeaves(&t.root, 1, &m.effort) {
		return
	}
	m.chores.add(&chore{kind: choreTable, owner: d.id, table: t.takePages()})
}

// takePages empties t, and returns a table that has only its pages.
func (t *keyTable) takePages() *keyTable {
	pages := &keyTable{root: t.root, floor: t.floor, top: t.top, track: t.track}
	*t = keyTable{}
	return pages
}

// dropLeaves deletes the first leaves below a node, and reports whether none is left. The table is then good for nothing else.
func (t *keyTable) dropLeaves(link **tableNode, page uint64, e *effort) bool {
	switch n := *link; {
	case n == nil:
	case n.kids != nil:
		for i := range n.kids {
			if !t.dropLeaves(&n.kids[i], page<<4|uint64(i), e) {
				return false
			}
		}
	case !e.left():
		return false
	default:
		t.track.Drop(&n.mark, page)
		e.steps -= pageWork
	}
	*link = nil
	return true
}

func (m *Machine) loadedTable(c *chore) (fits bool) {
	d := m.byID[c.owner]
	if d == nil || d.name != "" || d.ext == nil {
		return false
	}
	c.table = d.ext.table.takePages()
	delete(m.byID, d.id)
	m.durables = slices.DeleteFunc(m.durables, func(o *durableState) bool { return o == d })
	return true
}

// deletedStore has the parts of a deleted store that grow with its backlog.
type deletedStore struct {
	index                  index
	expiry, timed, delayed durable.Calendar
}

// takeBulk moves these parts out of s.
func (s *storeState) takeBulk() *deletedStore {
	b := &deletedStore{index: index{pages: s.index.pages, track: s.index.track}}
	s.index = index{}
	if x := s.ext; x != nil {
		b.expiry, b.timed, b.delayed = x.expiry, x.timed.Calendar, x.delayed.Calendar
		x.expiry, x.timed, x.delayed = durable.Calendar{}, waits{}, waits{}
	}
	return b
}

// leaveBulk drops a piece of a store that is being deleted, and leaves the rest to a chore.
func (m *Machine) leaveBulk(s *storeState) {
	if m.level < LevelPieces || s.messages <= m.few() {
		return
	}
	c := &chore{kind: choreStore, owner: s.id, deleted: s.takeBulk()}
	m.chores.add(c)
	if m.dropPiece(c.deleted, &m.effort) {
		m.endChore(c)
	}
}

// dropPiece deletes some pages of a deleted store.
func (m *Machine) dropPiece(s *deletedStore, e *effort) (done bool) {
	var scratch []batch
	for x := &s.index; len(x.pages) > 0 && e.left(); {
		p := x.pages[0]
		list := p.read(&scratch)
		for i := range list {
			m.entries.drop(&list[i], m.applied)
		}
		e.steps -= max(len(list), pageWork)
		x.track.Drop(&p.mark, p.number)
		x.pages[0] = nil
		x.pages = x.pages[1:]
	}
	for _, c := range [...]*durable.Calendar{&s.expiry, &s.timed, &s.delayed} {
		for e.left() && c.DropPage() {
			e.steps -= pageWork
		}
	}
	return len(s.index.pages)+s.expiry.Len()+s.timed.Len()+s.delayed.Len() == 0
}

// vacate ends the deletion of a store whose id returns, because its pages need their keys. Only a realm that
// has lost revisions gives an id again.
func (m *Machine) vacate(store uint64) {
	if c := m.chores.find(choreStore, store); c != nil {
		m.dropPiece(c.deleted, &effort{steps: math.MaxInt})
		m.endChore(c)
	}
}

func (m *Machine) loadedDeletedStore(c *chore, lives *entries) (fits bool) {
	at, ok := findStore(m.stores, c.owner)
	if !ok || m.stores[at].spec.name != "" {
		return false
	}
	s := m.stores[at]
	if slices.ContainsFunc(m.durables, func(d *durableState) bool { return d.store == s }) {
		return false
	}
	c.deleted = s.takeBulk()
	m.stores = slices.Delete(m.stores, at, at+1)
	x := &c.deleted.index
	slices.SortFunc(x.pages, func(a, b *indexPage) int { return cmp.Compare(a.number, b.number) })
	if lives != nil {
		x.each(lives.load)
	}
	return true
}
