package durable

import (
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
)

const (
	// MaxSets is how many sets a [Sets] can have.
	MaxSets = 256
	// setShift is where the number of a set begins in the number of a page.
	setShift = 64 - pageBits
)

// Sets are disjoint sets of ids, numbered from 0, with the pages of one owner. A page is one of a [Pending]
// set, and its number also has that of its set. The zero value is empty.
type Sets struct {
	sets  []Pending
	size  uint64
	last  int // the set from which Remove has last removed an id
	track Tracker
}

// noIDs is a set that was never used. Nothing changes it.
var noIDs Pending

// Len returns the number of ids in all sets.
func (s *Sets) Len() uint64 { return s.size }

// Of returns a set. Only read it.
func (s *Sets) Of(set int) *Pending {
	if set < len(s.sets) {
		return &s.sets[set]
	}
	return &noIDs
}

// Top returns one more than the highest set that has an id, or 0.
func (s *Sets) Top() int {
	n := len(s.sets)
	for n > 0 && s.sets[n-1].size == 0 {
		n--
	}
	return n
}

// Find returns the set that has an id.
func (s *Sets) Find(id message.ID) (set int, ok bool) {
	for i := range s.sets {
		if set = (s.last + i) % len(s.sets); s.sets[set].Contains(id) {
			return set, true
		}
	}
	return 0, false
}

// NextRun is [Pending.NextRun] for the set that has the first id at or above from.
func (s *Sets) NextRun(from message.ID) (first message.ID, n uint64, ok bool) {
	for i := range s.sets {
		if id, k, there := s.sets[i].NextRun(from); there && (!ok || id < first) {
			first, n, ok = id, k, true
		}
	}
	return first, n, ok
}

func (s *Sets) grown(set int) *Pending {
	if set >= len(s.sets) {
		s.sets = append(s.sets, make([]Pending, set+1-len(s.sets))...)
	}
	return &s.sets[set]
}

// Add adds the n ids from first on to a set. No other set may have them.
func (s *Sets) Add(set int, first message.ID, n uint64) { s.size += s.grown(set).AddRange(first, n) }

// Remove removes the ids from first to last. The sets have at most so many of them. Consecutive calls
// usually concern one set, so Remove begins with that, and ends when it has found them all.
// It calls changed, unless that is nil, with each set that had some.
func (s *Sets) Remove(first, last message.ID, most uint64, changed func(set int)) {
	for i, from := 0, s.last; i < len(s.sets) && most > 0 && s.size > 0; i++ {
		set := (from + i) % len(s.sets)
		if p := &s.sets[set]; p.size > 0 {
			if n := p.RemoveRange(first, last); n > 0 {
				s.size, most, s.last = s.size-n, most-n, set
				if changed != nil {
					changed(set)
				}
			}
		}
	}
}

// Clear removes all ids.
func (s *Sets) Clear() { s.Remove(0, ^message.ID(0), s.size, nil) }

// Tracker returns the tracker of the pages. It knows the changes up to this call.
func (s *Sets) Tracker() *Tracker {
	for i := range s.sets {
		s.track.absorb(&s.sets[i].track, uint64(i)<<setShift)
	}
	return &s.track
}

// AppendPage implements [Source].
func (s *Sets) AppendPage(dst []byte, page uint64) ([]byte, *Mark) {
	return s.Of(int(page>>setShift)).AppendPage(dst, page&(1<<setShift-1))
}

// Pages yields the number of every page.
func (s *Sets) Pages(yield func(page uint64)) {
	for i := range s.sets {
		s.sets[i].Pages(func(page uint64) { yield(uint64(i)<<setShift | page) })
	}
}

// LoadPage adds a page that [Tracker.Changed] yielded. Pages may come in any order. Call Check after the last one.
func (s *Sets) LoadPage(page uint64, value []byte) error {
	if page>>setShift >= MaxSets {
		return fmt.Errorf("%w: set %d", ErrPage, page>>setShift)
	}
	p, page := s.grown(int(page>>setShift)), page&(1<<setShift-1)
	var one Pending
	if err := one.LoadPage(page, value); err != nil {
		return err
	}
	at, taken := p.find(page)
	if taken || at < len(p.spans) && p.spans[at].page < one.spans[0].end() {
		return fmt.Errorf("%w: page %d overlaps another one", ErrPage, page)
	}
	p.spans = slices.Insert(p.spans, at, one.spans[0])
	p.track.Loaded(&p.spans[at].mark, page)
	p.size, s.size = p.size+one.size, s.size+one.size
	return nil
}

// Check returns an error unless the loaded pages form valid sets. It adds their ids to seen, which must have none of them.
func (s *Sets) Check(seen *Set) error {
	for i := range s.sets {
		p, before := &s.sets[i], seen.size
		if err := p.valid(); err != nil {
			return err
		}
		if seen.AddAll(p); seen.size-before != p.size {
			return fmt.Errorf("%w: an id of set %d is in another set too", ErrPage, i)
		}
	}
	return nil
}

// Move gives s to another owner, for which all its pages are new.
func (s *Sets) Move() {
	s.track = Tracker{}
	for i := range s.sets {
		s.sets[i].Move()
	}
}
