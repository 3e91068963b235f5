package store

import (
	"cmp"
	"fmt"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A server saves a state while its machine continues. A copy of the machine would double the memory, just when a large backlog
// has made it short. But most of a large state is bulk: indexes, calendars, tables of keys, and publish keys. A saved state has
// these in the order of their pages. So an outline is a machine without the bulk, which it reads from a checkpoint, one page at a time.
// For example, the outline of a million delayed messages has a store, a durable, and one run of pending ids.
//
// Invariant: an outline saves the same bytes as a machine that has loaded all pages. Nothing changes an outline:
// [Machine.Assume] and [Machine.Shed] first load the rest.

// SavedPages yields the pages of a checkpoint whose keys begin with prefix, in the order of keys. The checkpoint never
// changes. The slices are valid during yield. An error of yield ends the call, which returns it.
type SavedPages func(prefix []byte, yield func(key, value []byte) error) error

// outline is what a machine knows of the pages that it has not loaded.
type outline struct {
	pages SavedPages
	bulk  map[bulk]bool // for look-ups only
	err   error         // of a reader that could not return it; all later reads fail with it
}

// bulk names the pages of one kind and owner.
type bulk struct {
	kind  byte
	owner uint64
}

// LoadOutline returns the state of a checkpoint at the entry applied, in little memory. The machine is not a replica, and must apply no
// entry. It describes its stores and durables, but not their batches, times or keys. Only Summary, Save, InEntries,
// EntriesOf, Assume and Shed know these, and call pages for them.
func LoadOutline(applied uint64, pages SavedPages) (*Machine, error) {
	m := New()
	m.applied = applied
	m.outline = &outline{pages: pages, bulk: map[bulk]bool{}}
	if err := pages(nil, m.outlinePage); err != nil {
		return nil, err
	}
	if err := m.loaded(applied, nil, true); err != nil {
		return nil, err
	}
	for _, d := range m.durables {
		if err := m.outline.checkKeys(d); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// outlinePage loads a page, unless it is bulk. A saved state must be fit to load, so it checks those that it can check alone.
func (m *Machine) outlinePage(key, value []byte) (err error) {
	kind, owner, page, _ := durable.ParseKey(key)
	if kind&pageStaged != 0 {
		return nil // a saved state has nothing of a load that is under way
	}
	switch kind {
	case pageIndex:
		m.ensureStore(owner)
	case pageTable: // see checkKeys
	case pageExpiry, pageTimed, pageDelayed, pageHeld, pageRipened:
		err = new(durable.Calendar).LoadPage(page, value)
	case pagePublishKeys, pageAutomaticKeys:
		err = new(publishKeys).LoadPage(page, value)
	default:
		return m.LoadPage(key, value)
	}
	if b := (bulk{kind, owner}); !m.outline.bulk[b] {
		m.outline.bulk[b] = true
		m.loadingExtension(kind, owner) // so that Save visits the empty extension
	}
	return pageError(kind, owner, page, err)
}

// lacks reports whether the checkpoint has such pages, and the machine does not. o may be nil.
func (o *outline) lacks(kind byte, owner uint64) bool { return o != nil && o.bulk[bulk{kind, owner}] }

// read yields the pages of a kind and an owner that the machine lacks, ascending.
func (o *outline) read(kind byte, owner uint64, yield func(page uint64, value []byte) error) error {
	if o.err != nil || !o.lacks(kind, owner) {
		return o.err
	}
	prefix := durable.AppendKey(nil, kind, owner, 0)[:durable.KeyLen-8]
	return o.pages(prefix, func(key, value []byte) error {
		_, _, page, _ := durable.ParseKey(key)
		return yield(page, value)
	})
}

// checkKeys checks that the pages of d's table decode, and that each message of d has exactly one key. It does not check the shape of the tree.
func (o *outline) checkKeys(d *durableState) error {
	var present durable.Set
	var top keyTable
	sound := d.keyed() || !o.lacks(pageTable, d.id)
	err := o.read(pageTable, d.id, func(page uint64, value []byte) error {
		if page == 0 {
			return pageError(pageTable, d.id, page, top.LoadPage(page, value))
		}
		return pageError(pageTable, d.id, page, decodeLeaf(page, value, func(_ string, r keyRef, deleted bool) {
			sound = sound && r.id <= d.store.last() && (deleted || d.pending.Contains(r.id))
			if !deleted {
				sound = sound && !present.Contains(r.id)
				present.Add(r.id, r.id)
			}
		}))
	})
	if err == nil && (!sound || top.floor > d.store.last() || d.keyed() && present.Len() != d.pending.Len()) {
		return fmt.Errorf("%w: durable %q: its keys and its messages differ, %v", ErrState, d.name, &d.pending)
	}
	return err
}

// eachIndexPage yields the pages of the index of s with their batches, ascending, also in an outline. It ends at the first error.
func (m *Machine) eachIndexPage(s *storeState, yield func(*indexPage, []batch) error) error {
	var scratch []batch
	if m.outline != nil {
		return m.outline.read(pageIndex, s.id, func(number uint64, value []byte) error {
			p, err := loadPage(number, value)
			if err != nil {
				return pageError(pageIndex, s.id, number, err)
			}
			return yield(p, p.read(&scratch))
		})
	}
	for _, p := range s.index.pages {
		if err := yield(p, p.read(&scratch)); err != nil {
			return err
		}
	}
	return nil
}

// eachBatch is eachIndexPage for single batches, without those that only wait for a chore. The caller must not change them.
func (m *Machine) eachBatch(s *storeState, yield func(*batch) error) error {
	var wants []*durable.Pending
	var wanted message.ID // the first pending id from the present batch on
	releasing := m.chores.in(s, choreRelease)
	if releasing {
		wants = m.wanting(s)
	}
	return m.eachIndexPage(s, func(_ *indexPage, list []batch) error {
		for i := range list {
			if releasing && wanted < list[i].first {
				id, _ := nextWanted(wants, list[i].first)
				wanted = cmp.Or(id, ^message.ID(0))
			}
			if wanted > list[i].last() {
				continue
			}
			if err := yield(&list[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// loadRest makes a whole machine of an outline. After an error, the machine is of no use.
func (m *Machine) loadRest() error {
	o, applied, breathe := m.outline, m.applied, m.breathe
	if o == nil {
		return nil
	}
	if o.err != nil {
		return o.err
	}
	m.Reset()
	m.breathe = breathe
	if err := o.pages(nil, m.LoadPage); err != nil {
		return err
	}
	return m.Loaded(applied)
}
