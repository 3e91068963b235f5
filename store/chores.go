package store

import (
	"fmt"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// One small command can delete millions of messages, and all stores of the cluster wait for its turn. So an entry does one
// piece of such work (see chores_steps.go), and leaves the rest as a chore. While there is a chore, an Advance is due, and does the next piece.
// For example, a durable with 20,000,000 single messages is gone with the entry that deletes it. Its store then
// shrinks during 305 Advances.
//
// Invariant: chores are replicated state, with pages. A saved state has none: it lacks what was deleted, and the
// cluster that loads it finds what passes a limit. Chores rest in a suspended cluster and in a sealed store, whose saved states must not change.

// choreKind says what a chore does. The numbers are part of the state.
type choreKind uint8

const (
	choreRelease choreKind = iota // releases the messages of a deleted durable; the owner is a number that no other such chore has
	choreTable                    // deletes the keys of a deleted durable, which is the owner
	choreStore                    // deletes the index and the calendars of a deleted store, which is the owner
	choreLimit                    // applies the limits of a durable, which is the owner
	choreShrink                   // gives up what a store retains beyond its limits; the store is the owner
)

// chore is work that a command has left.
type chore struct {
	kind  choreKind
	owner uint64
	store uint64     // on which it works; 0 for choreTable and choreStore
	next  message.ID // of choreLimit: the quota lacks the messages from here on. 0 if it lacks none

	ids     *durable.Pending // of choreRelease; batch.live still counts them
	table   *keyTable        // of choreTable; it has only pages
	deleted *deletedStore    // of choreStore
}

// chores has the chores, the next one first. It has a page exactly while there are some.
// The page has four varints for each: kind, owner, store and next.
type chores struct {
	singlePage
	list    []*chore
	loading map[uint64]*durable.Pending // by owner, until Loaded; for look-ups only
}

// AppendPage implements [durable.Source].
func (l *chores) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	for _, c := range l.list {
		dst = putInts(dst, uint64(c.kind), c.owner, c.store, uint64(c.next))
	}
	return dst, l.has(page)
}

func (l *chores) load(page uint64, value []byte) error {
	for d := (decoder{b: value}); len(d.b) > 0 || len(l.list) == 0; {
		c := &chore{kind: choreKind(d.int(uint64(choreShrink))), owner: d.uint64(), store: d.uint64(), next: message.ID(d.uint64())}
		if d.failed || l.find(c.kind, c.owner) != nil {
			return errDecode
		}
		l.list = append(l.list, c)
	}
	return l.loaded(page)
}

func (l *chores) loadIDs(owner, page uint64, value []byte) error {
	if l.loading == nil {
		l.loading = map[uint64]*durable.Pending{}
	}
	if l.loading[owner] == nil {
		l.loading[owner] = new(durable.Pending)
	}
	return l.loading[owner].LoadPage(page, value)
}

// find returns a chore, or nil.
func (l *chores) find(kind choreKind, owner uint64) *chore {
	for _, c := range l.list {
		if c.kind == kind && c.owner == owner {
			return c
		}
	}
	return nil
}

// in reports whether a store has a chore of a kind.
func (l *chores) in(s *storeState, kind choreKind) bool {
	return slices.ContainsFunc(l.list, func(c *chore) bool { return c.store == s.id && c.kind == kind })
}

func (l *chores) add(c *chore) {
	l.touch()
	l.list = append(l.list, c)
}

// paged is a part of a chore that has pages.
type paged interface {
	durable.Source
	Tracker() *durable.Tracker
	Pages(yield func(page uint64))
}

// each yields the parts of c. Their pages have the owner of c.
func (c *chore) each(yield func(kind byte, p paged)) {
	switch {
	case c.ids != nil:
		yield(pageReleasing, c.ids)
	case c.table != nil:
		yield(pageTable, c.table)
	case c.deleted != nil:
		yield(pageIndex, &c.deleted.index)
		yield(pageExpiry, &c.deleted.expiry)
		yield(pageTimed, &c.deleted.timed)
		yield(pageDelayed, &c.deleted.delayed)
	}
}

// hasPage reports whether a chore has a page.
func (l *chores) hasPage(kind byte, owner, page uint64) bool {
	var mark *durable.Mark
	for _, c := range l.list {
		if c.owner != owner {
			continue
		}
		c.each(func(k byte, p paged) {
			if k == kind {
				_, mark = p.AppendPage(nil, page)
			}
		})
	}
	return mark != nil
}

// endChore removes c with the pages that it still has. c may be nil.
func (m *Machine) endChore(c *chore) {
	if c == nil {
		return
	}
	c.each(func(kind byte, p paged) {
		forget := m.forgetPage(kind, c.owner)
		p.Pages(forget)
		p.Tracker().Keys(forget)
	})
	if c.kind == choreLimit {
		m.byID[c.owner].chore = nil
	}
	l := &m.chores
	l.touch()
	l.list = slices.DeleteFunc(l.list, func(o *chore) bool { return o == c })
	if len(l.list) == 0 {
		l.drop()
	}
}

// endChoresIn ends the chores of a store that loses its index.
func (m *Machine) endChoresIn(s *storeState) {
	for _, c := range slices.Clone(m.chores.list) {
		if c.store == s.id {
			m.endChore(c)
		}
	}
}

// Chores returns how many deletions and changed limits still have work for an Advance.
func (m *Machine) Chores() int { return len(m.chores.list) }

// ready reports whether an Advance may work on c.
func (m *Machine) ready(c *chore) bool {
	if c.store == 0 {
		return true
	}
	s := m.store(c.store)
	return s.sealed == 0 && (c.kind != choreShrink || !m.freesRoom(s))
}

// doChores does one piece of the chores. They take turns, so a small one does not wait for the end of a large one.
func (m *Machine) doChores() error {
	l, e := &m.chores, m.piece()
	for e.left() {
		at := slices.IndexFunc(l.list, m.ready)
		if at < 0 {
			break
		}
		c := l.list[at]
		l.list = slices.Delete(l.list, at, at+1)
		l.add(c)
		e.steps-- // so the loop ends, whatever c does
		done, err := m.doChore(c, &e)
		if err != nil {
			return err
		}
		if done {
			m.endChore(c)
		}
	}
	m.spent(e)
	return nil
}

func (m *Machine) doChore(c *chore, e *effort) (done bool, err error) {
	switch c.kind {
	case choreRelease:
		return m.releasePiece(m.store(c.store), c.ids, e)
	case choreTable:
		return c.table.dropLeaves(&c.table.root, 1, e), nil
	case choreStore:
		return m.dropPiece(c.deleted, e), nil
	case choreLimit:
		return m.limitPiece(m.byID[c.owner], 0, e)
	default:
		return m.shrinkPiece(m.store(c.store), e)
	}
}

// loadedChores gives the chores their loaded pages. Until then, those of deleted owners wait in stores and durables without names.
func (m *Machine) loadedChores(lives *entries) error {
	for _, c := range m.chores.list {
		if !m.loadedChore(c, lives) {
			return fmt.Errorf("%w: chore %d of kind %d does not fit the other pages", ErrState, c.owner, c.kind)
		}
	}
	if len(m.chores.loading) > 0 {
		return fmt.Errorf("%w: there are pages of a chore that is not there", ErrState)
	}
	return nil
}

func (m *Machine) loadedChore(c *chore, lives *entries) (fits bool) {
	s, d := m.store(c.store), m.byID[c.owner]
	switch {
	case c.kind == choreTable:
		return c.store == 0 && m.loadedTable(c)
	case c.kind == choreStore:
		return c.store == 0 && m.loadedDeletedStore(c, lives)
	case c.store == 0 || s == nil || s.spec.name == "":
		return false
	case c.kind == choreRelease:
		c.ids = m.chores.loading[c.owner]
		delete(m.chores.loading, c.owner)
		return c.ids != nil && c.ids.Loaded() == nil
	case c.kind == choreLimit && d != nil:
		d.chore = c
		return d.store == s
	}
	return c.kind == choreShrink
}
