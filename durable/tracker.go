package durable

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// KeyLen is the length of a page's key: a kind byte, the owner and the number
// of the page, big endian.
const KeyLen = 17

// AppendKey appends the key of a page to dst.
func AppendKey(dst []byte, kind byte, owner, page uint64) []byte {
	dst = append(dst, kind)
	dst = binary.BigEndian.AppendUint64(dst, owner)
	return binary.BigEndian.AppendUint64(dst, page)
}

// ParseKey takes a key apart; ok is false if it has the wrong length.
func ParseKey(key []byte) (kind byte, owner, page uint64, ok bool) {
	if len(key) != KeyLen {
		return 0, 0, 0, false
	}
	return key[0], binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[9:]), true
}

// Mark is what a [Tracker] remembers of one page. The zero value belongs to a page that
// the tracker does not know yet.
type Mark struct {
	hash     uint64 // part of Tracker.sum; 0 while unhashed
	unhashed bool   // in Tracker.unhashed
	unsaved  bool   // in Tracker.unsaved
	saved    bool   // some content of the page was saved
}

// Source holds the pages that a [Tracker] follows.
type Source interface {
	// AppendPage appends the canonical content of a page to dst, and returns
	// the page's mark. If there is no such page, the mark is nil and the content means nothing.
	AppendPage(dst []byte, page uint64) ([]byte, *Mark)
}

// Sharer is a [Source] that keeps its pages in their saved form.
type Sharer interface {
	// SharePage is AppendPage without a copy. The source never changes these bytes again.
	// The mark is also nil for a page that has another form now.
	SharePage(page uint64) ([]byte, *Mark)
}

// Tracker knows which pages of one owner changed since they were last saved, and which
// since they were last hashed. Both lists grow with the number of touched pages, not
// with the number of changes.
type Tracker struct {
	sum      uint64   // hashes of all pages that are not in unhashed
	unhashed []uint64 // may contain pages twice, and deleted pages
	unsaved  []uint64 // the same
	gone     []uint64 // saved pages that were deleted since; some may exist again
}

// Touch records that the page with mark m is new or about to change.
func (t *Tracker) Touch(m *Mark, page uint64) {
	if !m.unhashed {
		t.sum -= m.hash
		m.hash, m.unhashed = 0, true
		t.unhashed = append(t.unhashed, page)
	}
	if !m.unsaved {
		m.unsaved = true
		t.unsaved = append(t.unsaved, page)
	}
}

// Drop records that the page with mark m was deleted.
func (t *Tracker) Drop(m *Mark, page uint64) {
	t.sum -= m.hash
	if m.saved {
		t.gone = append(t.gone, page)
	}
	// A growing backlog fills one page after the other, and each soon becomes part of a
	// run. Without this, the lists would contain all of them.
	if m.unhashed {
		t.unhashed = withoutLast(t.unhashed, page)
	}
	if m.unsaved {
		t.unsaved = withoutLast(t.unsaved, page)
	}
	*m = Mark{}
}

// withoutLast returns pages without the last one, if that is page.
func withoutLast(pages []uint64, page uint64) []uint64 {
	if n := len(pages); n > 0 && pages[n-1] == page {
		return pages[:n-1]
	}
	return pages
}

// Loaded records a page that was read from storage.
func (t *Tracker) Loaded(m *Mark, page uint64) {
	*m = Mark{unhashed: true, saved: true}
	t.unhashed = append(t.unhashed, page)
}

// absorb takes over all that another tracker has noted. base is added to the numbers of its pages.
func (t *Tracker) absorb(from *Tracker, base uint64) {
	move := func(to, from *[]uint64) {
		for _, page := range *from {
			*to = append(*to, base+page)
		}
		*from = (*from)[:0]
	}
	move(&t.unhashed, &from.unhashed)
	move(&t.unsaved, &from.unsaved)
	move(&t.gone, &from.gone)
	t.sum, from.sum = t.sum+from.sum, 0
}

// Unsaved reports whether [Tracker.Changed] has anything to yield.
func (t *Tracker) Unsaved() bool { return len(t.unsaved)+len(t.gone) > 0 }

// Unhashed returns how many pages [Tracker.Hash] would read at most.
func (t *Tracker) Unhashed() int { return len(t.unhashed) }

// Changed yields key and content of every page of src that changed since the last call,
// in ascending order. The content of a deleted page is nil. The key is in buf and is
// valid during the call of yield. The caller may keep the content, but must not change
// it. Changed returns buf, which may have grown, for the next use.
func (t *Tracker) Changed(kind byte, owner uint64, src Source, buf []byte, yield func(key, value []byte)) []byte {
	return t.ChangedLazily(kind, owner, src, buf, yield, nil)
}

// ChangedLazily is Changed, but gives the packed sheets of a large change to later, unless that is nil.
func (t *Tracker) ChangedLazily(
	kind byte, owner uint64, src Source, buf []byte, yield func(key, value []byte), later func(key []byte, value LazyValue),
) []byte {
	calendar, lazy := src.(Packer)
	lazy = lazy && later != nil && len(t.unsaved) >= lazyFrom
	sharer, shares := src.(Sharer)
	slices.Sort(t.gone)
	t.unsaved = append(t.unsaved, t.gone...)
	slices.Sort(t.unsaved)
	t.unsaved = slices.Compact(t.unsaved)
	for _, page := range t.unsaved {
		var m *Mark
		var content []byte
		if shares {
			buf = AppendKey(buf[:0], kind, owner, page)
			content, m = sharer.SharePage(page)
		}
		if m == nil {
			buf, m = t.encode(kind, owner, page, src, buf)
			if lazy && calendar.Packed(page) && m.unsaved {
				m.unsaved, m.saved = false, true
				later(buf[:KeyLen], calendar.lazySheet(page, len(buf)-KeyLen))
				continue
			}
			content = bytes.Clone(buf[KeyLen:])
		}
		if m == nil {
			if _, saved := slices.BinarySearch(t.gone, page); saved {
				yield(buf[:KeyLen], nil)
			}
		} else if m.unsaved {
			m.unsaved, m.saved = false, true
			yield(buf[:KeyLen], content)
		}
	}
	t.unsaved, t.gone = t.unsaved[:0], t.gone[:0]
	// The pages that were encoded were hashed on the way, so this costs little.
	_, buf = t.Hash(kind, owner, src, buf)
	return buf
}

// Hash returns the sum of the hashes of all pages of src. It hashes only pages that
// changed since the last call. It returns buf as Changed does.
func (t *Tracker) Hash(kind byte, owner uint64, src Source, buf []byte) (uint64, []byte) {
	for _, page := range t.unhashed {
		buf, _ = t.encode(kind, owner, page, src, buf)
	}
	t.unhashed = t.unhashed[:0]
	return t.sum, buf
}

// encode puts key and content of a page into buf, and hashes the page if necessary. The
// mark is nil if the page was deleted.
func (t *Tracker) encode(kind byte, owner, page uint64, src Source, buf []byte) ([]byte, *Mark) {
	buf = AppendKey(buf[:0], kind, owner, page)
	buf, m := src.AppendPage(buf, page)
	if m != nil && m.unhashed {
		m.hash, m.unhashed = xxhash.Sum64(buf), false
		t.sum += m.hash
	}
	return buf, m
}

// Keys yields the numbers of saved pages that src may no longer have. Together with the
// pages of src, they include every saved page.
func (t *Tracker) Keys(yield func(page uint64)) {
	for _, page := range t.gone {
		yield(page)
	}
}
