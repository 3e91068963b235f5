package store

import (
	"errors"
	"slices"

	"github.com/perdure/perdure/durable"
)

// part is a piece of a store or of a durable that has pages of its own. Stores and durables
// get such pieces only when they need them, so that others cost nothing, and have the pages
// that release 0.1.0 gives them.
//
// Parts contain no positions in the log and no ids that the realm assigned. So a saved state
// carries their pages as they are.
type part interface {
	durable.Source
	LoadPage(page uint64, value []byte) error
	Tracker() *durable.Tracker
	Pages(yield func(page uint64))
	Move() // to another owner, for which all pages are new
}

// storeMore has the parts of a store. List each of them in parts.
type storeMore struct {
	clock  clock
	expiry durable.Calendar // by the store's time: when messages expire
	later  waits            // by T: when messages may be delivered
}

func (x *storeMore) parts(yield func(kind byte, p part)) {
	if x != nil {
		yield(pageClock, &x.clock)
		yield(pageExpiry, &x.expiry)
		yield(pageLater, &x.later)
	}
}

// durableMore has the parts of a durable. List each of them in parts, in the order of their
// pages: saved states have them in that order.
type durableMore struct {
	record  record
	held    waits // by the store's time: when messages may be delivered after a failure
	table   table // of a keyed durable
	local   local
	owners  owners
	holders holders
}

func (x *durableMore) parts(yield func(kind byte, p part)) {
	if x != nil {
		yield(pageRecord, &x.record)
		yield(pageHeld, &x.held)
		yield(pageTable, &x.table)
		yield(pageLocal, &x.local)
		yield(pageOwners, &x.owners)
		yield(pageHolders, &x.holders)
	}
}

// extend returns the further parts of d.
func (d *durableState) extend() *durableMore {
	if d.more == nil {
		d.more = new(durableMore)
	}
	return d.more
}

// partOf returns the part with pages of a kind, or nil.
func partOf(parts func(func(byte, part)), kind byte) (found part) {
	parts(func(k byte, p part) {
		if k == kind {
			found = p
		}
	})
	return found
}

// eachPart yields the parts of all stores and durables with their owners.
func (m *Machine) eachPart(yield func(kind byte, owner uint64, p part)) {
	for _, s := range m.stores {
		s.more.parts(func(kind byte, p part) { yield(kind, s.id, p) })
	}
	for _, d := range m.durables {
		if d.more != nil {
			d.more.parts(func(kind byte, p part) { yield(kind, d.id, p) })
		}
	}
}

// loadingPart returns the part to which a page belongs that is being loaded, or nil.
func (m *Machine) loadingPart(kind byte, owner uint64) part {
	switch {
	case kind >= pagesOfStores && kind < pagesOfDurables:
		s := m.loadingStore(owner)
		if s.more == nil {
			s.more = new(storeMore)
		}
		return partOf(s.more.parts, kind)
	case kind >= pagesOfDurables && kind < pageStaged:
		return partOf(m.loading(owner).extend().parts, kind)
	}
	return nil
}

// forgetParts deletes the pages of all parts of an owner.
func (m *Machine) forgetParts(owner uint64, parts func(func(byte, part))) {
	parts(func(kind byte, p part) {
		forget := m.forgetPage(kind, owner)
		p.Pages(forget)
		p.Tracker().Keys(forget)
	})
}

// moveParts gives parts to another owner.
func moveParts(parts func(func(byte, part))) {
	parts(func(_ byte, p part) { p.Move() })
}

// sheet is the page of a part that has only one. Parts embed it.
type sheet struct {
	there bool
	mark  durable.Mark
	track durable.Tracker
}

var errSheet = errors.New("the only page of its kind has number 0")

// touch notes that the page is about to change. From the first change on, there is a page.
func (s *sheet) touch() {
	s.there = true
	s.track.Touch(&s.mark, 0)
}

// drop deletes the page.
func (s *sheet) drop() {
	if s.there {
		s.there = false
		s.track.Drop(&s.mark, 0)
	}
}

// has returns the mark of the page, or nil if there is none.
func (s *sheet) has(page uint64) *durable.Mark {
	if !s.there || page != 0 {
		return nil
	}
	return &s.mark
}

func (s *sheet) loaded(page uint64) error {
	if page != 0 || s.there {
		return errSheet
	}
	s.there = true
	s.track.Loaded(&s.mark, 0)
	return nil
}

// Tracker implements [part].
func (s *sheet) Tracker() *durable.Tracker { return &s.track }

// Pages implements [part].
func (s *sheet) Pages(yield func(page uint64)) {
	if s.there {
		yield(0)
	}
}

// Move implements [part].
func (s *sheet) Move() {
	s.track, s.mark = durable.Tracker{}, durable.Mark{}
	if s.there {
		s.touch()
	}
}

// pagesOf returns the numbers of the pages of p, ascending.
func pagesOf(p part) (pages []uint64) {
	p.Pages(func(page uint64) { pages = append(pages, page) })
	slices.Sort(pages)
	return pages
}
