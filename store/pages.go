package store

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store/statefile"
)

// Kinds of pages: the first byte of a key.
const (
	pageMeta    = 1
	pageStore   = 2
	pageDurable = 3
	pagePending = 4
	pageCounts  = 5
	pageIndex   = 6
	pageSession = 7
	pageLoad    = 8
	pageAccess  = 9  // unknown to earlier versions; see Machine.Extended
	pageRules   = 10 // the same, as all others from here on
	pageRoster  = 11

	pageChores    = 13 // of LevelPieces
	pageReleasing = 14 // the same
	pageClosure   = 15 // of LevelClose

	// Kinds of extensions of stores; see storeExtensions.
	pagesOfStores   = 16
	pageClock       = 16
	pageExpiry      = 17
	pageTimed       = 18
	pagePublishKeys = 19
	pageBranches    = statefile.PageBranches
	pageInlets      = statefile.PageInlets
	pageOrigins     = 22
	pageArrivals    = 23
	pageDelayed     = 24 // of LevelSteady
	pageRecovered   = 25 // of LevelRecover
	pageResumed     = 26 // the same
	pageFormer      = 27 // the same
	pageUnwanted    = 28 // of LevelUnwanted

	pageAutomaticKeys = 29 // of LevelAutomaticKeys
	pageEvictedKeys   = 30 // the same
	pageBelated       = 31 // of LevelBelated

	// Kinds of extensions of durables; see durableExtensions.
	pagesOfDurables = 32
	pageRecord      = statefile.PageRecord
	pageTable       = 40
	pageHeld        = 33
	pageLocal       = 45
	pageOwners      = 46
	pageHolders     = 47
	pageLeases      = 48
	pageOutlet      = statefile.PageOutlet
	pageCrossed     = 50
	pageRanks       = 51 // of LevelQueues, as the next four
	pageRanked      = 52
	pageCondemned   = 53
	pageOwnRules    = 54
	pageRematch     = 55
	pageRipened     = 60 // of LevelSafe, as the next
	pageScanned     = 61

	// pageStaged is added to the kinds of the pages of a state that is being loaded.
	pageStaged = 64
)

// Sources of the pages that belong to the machine as a whole.
type (
	metaPages    struct{ *Machine }
	storePages   struct{ *Machine }
	durablePages struct{ *Machine }
)

func (s metaPages) AppendPage(dst []byte, _ uint64) ([]byte, *durable.Mark) {
	return s.appendTo(dst), &s.metaMark
}

func (s storePages) AppendPage(dst []byte, id uint64) ([]byte, *durable.Mark) {
	x := s.store(id)
	if x == nil {
		return dst, nil
	}
	return x.appendTo(dst), &x.mark
}

func (s durablePages) AppendPage(dst []byte, id uint64) ([]byte, *durable.Mark) {
	d := s.byID[id]
	if d == nil {
		return dst, nil
	}
	return d.appendTo(dst), &d.pageMark
}

// AppendPage implements [durable.Source].
func (l *sessions) AppendPage(dst []byte, id uint64) ([]byte, *durable.Mark) {
	x := l.byID[id]
	if x == nil {
		return dst, nil
	}
	return x.appendTo(dst), &x.mark
}

// numbered returns the page with a number, or nil.
func (x *index) numbered(number uint64) *indexPage {
	i, ok := slices.BinarySearchFunc(x.pages, number, func(p *indexPage, number uint64) int { return cmp.Compare(p.number, number) })
	if !ok {
		return nil
	}
	return x.pages[i]
}

// AppendPage implements [durable.Source].
func (x *index) AppendPage(dst []byte, number uint64) ([]byte, *durable.Mark) {
	p := x.numbered(number)
	if p == nil {
		return dst, nil
	}
	return p.appendTo(dst), &p.mark
}

// SharePage implements [durable.Sharer] for closed pages.
func (x *index) SharePage(number uint64) ([]byte, *durable.Mark) {
	p := x.numbered(number)
	if p == nil || p.batches != nil {
		return nil, nil
	}
	return p.closed, &p.mark
}

// Tracker implements [paged].
func (x *index) Tracker() *durable.Tracker { return &x.track }

// Pages implements [paged].
func (x *index) Pages(yield func(page uint64)) {
	for _, p := range x.pages {
		yield(p.number)
	}
}

// sources calls visit for everything that holds pages. Within each kind, the calls are
// in the order of keys, except for those of chores.
func (m *Machine) sources(visit func(kind byte, owner uint64, t *durable.Tracker, s durable.Source)) {
	visit(pageMeta, 0, &m.metaTrack, metaPages{m})
	visit(pageStore, 0, &m.storeTrack, storePages{m})
	visit(pageDurable, 0, &m.durableTrack, durablePages{m})
	for _, d := range m.durables {
		visit(pagePending, d.id, d.pending.Tracker(), &d.pending)
		visit(pageCounts, d.id, d.counts.Tracker(), &d.counts)
	}
	for _, s := range m.stores {
		visit(pageIndex, s.id, &s.index.track, &s.index)
	}
	visit(pageSession, 0, &m.sessions.track, &m.sessions)
	visit(pageLoad, 0, &m.loads.track, &m.loads)
	visit(pageAccess, 0, &m.access.track, &m.access)
	visit(pageRules, 0, &m.rules.track, &m.rules)
	visit(pageRoster, 0, &m.rosters.track, &m.rosters)
	visit(pageChores, 0, &m.chores.track, &m.chores)
	visit(pageClosure, 0, &m.closure.track, &m.closure)
	for _, c := range m.chores.list {
		c.each(func(kind byte, p paged) { visit(kind, c.owner, p.Tracker(), p) })
	}
	m.eachExtension(func(kind byte, owner uint64, p extension) { visit(kind, owner, p.Tracker(), p) })
	if g := m.loads.staged; g != nil {
		g.state.sources(func(kind byte, owner uint64, t *durable.Tracker, s durable.Source) {
			visit(kind|pageStaged, owner, t, s)
		})
	}
}

// Changed yields key and value of the pages that changed since the last call. The value
// of a deleted page is nil. A key is valid only during yield. Nobody may change a value.
func (m *Machine) Changed(yield func(key, value []byte)) { m.ChangedLazily(yield, nil) }

// ChangedLazily implements cluster.Lazy.
func (m *Machine) ChangedLazily(yield func(key, value []byte), later func(key []byte, value durable.LazyValue)) {
	slices.SortFunc(m.gone, func(a, b [durable.KeyLen]byte) int { return bytes.Compare(a[:], b[:]) })
	m.gone = slices.Compact(m.gone)
	for i := range m.gone {
		if !m.has(m.gone[i][:]) {
			yield(m.gone[i][:], nil)
		}
	}
	m.gone = m.gone[:0]
	m.unsaved = 0
	m.sources(func(kind byte, owner uint64, t *durable.Tracker, s durable.Source) {
		if t.Unsaved() {
			m.buf = t.ChangedLazily(kind, owner, s, m.buf, yield, later)
		}
	})
}

// Hash returns the hash of the state: the sum of the hashes of all pages, each with its
// key. It is equal on replicas with equal state. Only pages that changed since the last
// call are hashed again.
func (m *Machine) Hash() uint64 {
	var sum uint64
	m.sources(func(kind byte, owner uint64, t *durable.Tracker, s durable.Source) {
		var part uint64
		part, m.buf = t.Hash(kind, owner, s, m.buf)
		sum += part
	})
	return sum
}

// has reports whether the page with this key of a pending set, of counts or of an index
// exists. An owner may be deleted and created again between two checkpoints.
func (m *Machine) has(key []byte) bool {
	kind, owner, page, _ := durable.ParseKey(key)
	if kind&pageStaged != 0 {
		return m.loads.has(kind, owner, page)
	}
	var mark *durable.Mark
	switch d, s := m.byID[owner], m.store(owner); {
	case kind == pagePending && d != nil:
		m.buf, mark = d.pending.AppendPage(m.buf[:0], page)
	case kind == pageCounts && d != nil:
		m.buf, mark = d.counts.AppendPage(m.buf[:0], page)
	case kind == pageIndex && s != nil:
		m.buf, mark = s.index.AppendPage(m.buf[:0], page)
	case kind >= pagesOfDurables && d != nil:
		if p := extensionOf(d.ext.each, kind); p != nil {
			m.buf, mark = p.AppendPage(m.buf[:0], page)
		}
	case kind >= pagesOfStores && s != nil:
		if p := extensionOf(s.ext.each, kind); p != nil {
			m.buf, mark = p.AppendPage(m.buf[:0], page)
		}
	}
	return mark != nil || m.chores.hasPage(kind, owner, page)
}

// forgetPage returns a function that records the deletion of an owner's page.
func (m *Machine) forgetPage(kind byte, owner uint64) func(page uint64) {
	return func(page uint64) {
		m.gone = append(m.gone, [durable.KeyLen]byte(durable.AppendKey(m.scratch.key[:0], kind, owner, page)))
	}
}

// dropPages deletes every page of d.
func (m *Machine) dropPages(d *durableState) {
	pending, counts := m.forgetPage(pagePending, d.id), m.forgetPage(pageCounts, d.id)
	d.pending.Pages(pending)
	d.pending.Tracker().Keys(pending)
	d.counts.Pages(counts)
	d.counts.Tracker().Keys(counts)
	m.forgetExtensions(d.id, d.ext.each)
	m.durableTrack.Drop(&d.pageMark, d.id)
}

// dropContent deletes the batches, the sessions and the extensions of s, with their pages.
func (m *Machine) dropContent(s *storeState) {
	s.index.each(func(b *batch) { m.entries.drop(b, m.applied) })
	m.endSessions(s.id)
	m.endChoresIn(s)
	forget := m.forgetPage(pageIndex, s.id)
	s.index.Pages(forget)
	s.index.track.Keys(forget)
	s.index, s.crammed, s.spare = index{}, false, spare{}
	m.forgetExtensions(s.id, s.ext.each)
	s.ext = nil
}

// LoadPage takes a page that [Machine.Changed] of an equal machine yielded. Pages may
// come in any order. It does not keep key and value. Call Loaded after the last page.
func (m *Machine) LoadPage(key, value []byte) error {
	if m.original != nil {
		if err := m.original.LoadPage(key, value); err != nil {
			return err
		}
	}
	kind, owner, page, ok := durable.ParseKey(key)
	if !ok {
		return fmt.Errorf("%w: page key %x", ErrState, key)
	}
	var err error
	switch kind {
	case pageLoad:
		err = m.loads.decode(value)
	case pageAccess:
		err = m.access.decode(value)
	case pageMeta:
		err = m.loadMeta(value)
	case pageStore:
		err = m.loadStore(page, value)
	case pageDurable:
		err = m.loadDurable(page, value)
	case pagePending:
		err = m.loading(owner).pending.LoadPage(page, value)
	case pageCounts:
		err = m.loading(owner).counts.LoadPage(page, value)
	case pageIndex:
		err = m.ensureStore(owner).index.load(page, value)
	case pageSession:
		err = m.loadSession(page, value)
	case pageChores:
		err = m.chores.load(page, value)
	case pageReleasing:
		err = m.chores.loadIDs(owner, page, value)
	case pageRoster:
		err = m.rosters.load(page, value)
	case pageClosure:
		err = m.closure.load(page, value)
	case pageRules:
		err = m.rules.LoadPage(page, value)
	default:
		if kind&pageStaged == 0 {
			if p := m.loadingExtension(kind, owner); p != nil {
				err = p.LoadPage(page, value)
				break
			}
			err = fmt.Errorf("kind %d is not known", kind)
			break
		}
		if m.loads.staged == nil {
			m.loads.staged = newStaging()
		}
		return m.loads.staged.state.LoadPage(append([]byte{kind &^ pageStaged}, key[1:]...), value)
	}
	return pageError(kind, owner, page, err)
}

// pageError names the page that has caused err. It returns nil if err is nil.
func pageError(kind byte, owner, page uint64, err error) error {
	if err != nil {
		return fmt.Errorf("%w: page %d of kind %d, owner %d: %w", ErrState, page, kind, owner, err)
	}
	return nil
}
