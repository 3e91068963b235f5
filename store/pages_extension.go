package store

import (
	"cmp"
	"errors"
	"slices"

	"github.com/perdure/perdure/durable"
)

// extension is a piece of a store or of a durable that has pages of its own. Stores and durables
// get extensions only when they need them, so that others cost nothing, and have the pages
// that release 0.1.0 gives them.
//
// Extensions contain no positions in the log and no ids that the realm assigned. So a saved state
// carries their pages as they are.
type extension interface {
	durable.Source
	LoadPage(page uint64, value []byte) error
	Tracker() *durable.Tracker
	Pages(yield func(page uint64))
	Move() // to another owner, for which all pages are new
}

// storeExtensions has the extensions of a store. The method each lists them.
type storeExtensions struct {
	clock    clock
	expiry   durable.Calendar // by the store's time: when messages expire
	timed    waits            // by T: when messages with a delivery time may be delivered
	delayed  waits            // by the store's time: the same for messages with a delay
	keys     publishKeys
	branches branches // of a source of links
	inlets   inlets   // of a destination
	origins  origins  // of a source; from LevelRecover on also of a destination
	arrivals arrivals // of a destination

	recovered crossed // the ids that recovered messages had, and aliases
	former    origins // the same, by their present ids. The series of a stretch is its last id
	belated   origins // as former, but the number of a stretch is its mark
	resumed   resumed // of a destination that has forked

	unwanted unwantedCounts

	automatic publishKeys // those that the store may evict
	evicted   evictedKeys
}

func (x *storeExtensions) each(yield func(kind byte, p extension)) {
	if x != nil {
		yield(pageClock, &x.clock)
		yield(pageExpiry, &x.expiry)
		yield(pageTimed, &x.timed)
		yield(pagePublishKeys, &x.keys)
		yield(pageBranches, &x.branches)
		yield(pageInlets, &x.inlets)
		yield(pageOrigins, &x.origins)
		yield(pageArrivals, &x.arrivals)
		yield(pageDelayed, &x.delayed)
		yield(pageRecovered, &x.recovered)
		yield(pageResumed, &x.resumed)
		yield(pageFormer, &x.former)
		yield(pageUnwanted, &x.unwanted)
		yield(pageAutomaticKeys, &x.automatic)
		yield(pageEvictedKeys, &x.evicted)
		yield(pageBelated, &x.belated)
	}
}

// durableExtensions has the extensions of a durable. The method each lists them in the order of their
// pages: saved states have them in that order.
type durableExtensions struct {
	record  durableRecord
	held    waits    // by the store's time: when messages may be delivered after a failure
	table   keyTable // of a keyed durable
	local   localSessions
	owners  owners
	holders holders
	leases  leases
	outlet  outletRecord
	crossed crossed // of an outlet
	own     ownRules
	rematch lastRematch
	ripened waits // by the store's time: when the waits of messages have ended
	scanned scanned

	ranks     ranks
	ranked    durable.Sets // the messages of each rank
	condemned durable.Sets
	open      *durable.Set // see durableState.open; not saved, and nil until it is needed
}

func (x *durableExtensions) each(yield func(kind byte, p extension)) {
	if x != nil {
		yield(pageRecord, &x.record)
		yield(pageHeld, &x.held)
		yield(pageTable, &x.table)
		yield(pageLocal, &x.local)
		yield(pageOwners, &x.owners)
		yield(pageHolders, &x.holders)
		yield(pageLeases, &x.leases)
		yield(pageOutlet, &x.outlet)
		yield(pageCrossed, &x.crossed)
		yield(pageRanks, &x.ranks)
		yield(pageRanked, &x.ranked)
		yield(pageCondemned, &x.condemned)
		yield(pageOwnRules, &x.own)
		yield(pageRematch, &x.rematch)
		yield(pageRipened, &x.ripened)
		yield(pageScanned, &x.scanned)
	}
}

// The extensions of stores and durables that have none. Nothing changes them.
var (
	noStoreExtensions   storeExtensions
	noDurableExtensions durableExtensions
)

// extensions returns the extensions of s, only for reading.
func (s *storeState) extensions() *storeExtensions { return cmp.Or(s.ext, &noStoreExtensions) }

// extensions returns the extensions of d, only for reading.
func (d *durableState) extensions() *durableExtensions { return cmp.Or(d.ext, &noDurableExtensions) }

// extend returns the extensions of d, for a change.
func (d *durableState) extend() *durableExtensions {
	if d.ext == nil {
		d.ext = new(durableExtensions)
	}
	return d.ext
}

// extensionOf returns the extension with pages of a kind, or nil.
func extensionOf(each func(func(byte, extension)), kind byte) (found extension) {
	each(func(k byte, p extension) {
		if k == kind {
			found = p
		}
	})
	return found
}

// eachExtension yields the extensions of all stores and durables with their owners.
func (m *Machine) eachExtension(yield func(kind byte, owner uint64, p extension)) {
	for _, s := range m.stores {
		s.ext.each(func(kind byte, p extension) { yield(kind, s.id, p) })
	}
	for _, d := range m.durables {
		if d.ext != nil {
			d.ext.each(func(kind byte, p extension) { yield(kind, d.id, p) })
		}
	}
}

// loadingExtension returns the extension that takes a loaded page, or nil.
func (m *Machine) loadingExtension(kind byte, owner uint64) extension {
	switch {
	case kind >= pagesOfStores && kind < pagesOfDurables:
		s := m.ensureStore(owner)
		if s.ext == nil {
			s.ext = new(storeExtensions)
		}
		return extensionOf(s.ext.each, kind)
	case kind >= pagesOfDurables && kind < pageStaged:
		return extensionOf(m.loading(owner).extend().each, kind)
	}
	return nil
}

// forgetExtensions deletes the pages of all extensions of an owner.
func (m *Machine) forgetExtensions(owner uint64, each func(func(byte, extension))) {
	each(func(kind byte, p extension) {
		forget := m.forgetPage(kind, owner)
		p.Pages(forget)
		p.Tracker().Keys(forget)
	})
}

// moveExtensions gives extensions to another owner.
func moveExtensions(each func(func(byte, extension))) {
	each(func(_ byte, p extension) { p.Move() })
}

// singlePage is the page of an extension that has only one. Extensions embed it.
type singlePage struct {
	there bool
	mark  durable.Mark
	track durable.Tracker
}

var errSinglePage = errors.New("the only page of its kind has number 0")

// touch notes that the page is about to change. From the first change on, there is a page.
func (s *singlePage) touch() {
	s.there = true
	s.track.Touch(&s.mark, 0)
}

// drop deletes the page.
func (s *singlePage) drop() {
	if s.there {
		s.there = false
		s.track.Drop(&s.mark, 0)
	}
}

// has returns the mark of the page, or nil if there is none.
func (s *singlePage) has(page uint64) *durable.Mark {
	if !s.there || page != 0 {
		return nil
	}
	return &s.mark
}

func (s *singlePage) loaded(page uint64) error {
	if page != 0 || s.there {
		return errSinglePage
	}
	s.there = true
	s.track.Loaded(&s.mark, 0)
	return nil
}

// Tracker implements [extension].
func (s *singlePage) Tracker() *durable.Tracker { return &s.track }

// Pages implements [extension].
func (s *singlePage) Pages(yield func(page uint64)) {
	if s.there {
		yield(0)
	}
}

// Move implements [extension].
func (s *singlePage) Move() {
	s.track, s.mark = durable.Tracker{}, durable.Mark{}
	if s.there {
		s.touch()
	}
}

// pagesOf returns the numbers of the pages of p, ascending.
func pagesOf(p extension) (pages []uint64) {
	p.Pages(func(page uint64) { pages = append(pages, page) })
	slices.Sort(pages)
	return pages
}
