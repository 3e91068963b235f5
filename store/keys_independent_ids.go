package store

import (
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A live table reads every id of a store, and reports a missing one as a gap. But an independent map takes ids too, for its puts, its
// deletions and its creation. The table must skip those, and still notice each lost message.
//
// So from [LevelSafe] on, a store records one id, putsFrom, when such a map first takes an id. The invariant: each id from putsFrom on
// belongs to an independent map, or is pending in a durable that is not keyed. The store raises putsFrom above each message that it may lose.
//
// For example, 1 and 3 are retained messages, and 2 and 4 are puts. putsFrom is 2, so a table reads 1 and 3, and skips the rest.
// When the retention drops 3, putsFrom becomes 4. A table that has read 3 continues, and one that has not reports a gap.

// putsFrom returns that id, or 0 if the store records none.
func (s *storeState) putsFrom() message.ID { return s.extensions().unwanted.putsFrom }

// PutsFrom returns an id from which on each id that a reader of the whole store misses belongs to an independent map.
// It returns 0 if the store has never had such a map, or cannot tell.
func (m *Machine) PutsFrom(v Store) message.ID {
	if from := v.s.putsFrom(); from != 0 {
		return from
	}
	if m.level >= LevelSafe && v.HasIndependentMaps() {
		return v.s.last() + 1
	}
	return 0
}

// notePut records that an independent map has taken an id.
func (m *Machine) notePut(s *storeState, id message.ID) {
	if m.level < LevelSafe || s.putsFrom() != 0 {
		return
	}
	m.timed(s)
	s.ext.unwanted.touch()
	s.ext.unwanted.putsFrom = id
}

// noteLoss records that readers may miss an id that is not a put.
func (s *storeState) noteLoss(id message.ID) {
	if from := s.putsFrom(); from != 0 && from <= id {
		s.ext.unwanted.touch()
		s.ext.unwanted.putsFrom = id + 1
	}
}

// noteDeletion records that the deletion of a key of d has taken the last id. Unless d is independent, a table has missed that change.
func (m *Machine) noteDeletion(d *durableState) {
	if d.independent {
		m.notePut(d.store, d.store.last())
	} else {
		d.store.noteLoss(d.store.last())
	}
}

// noteBatch records that a batch has taken the ids from first to the last one.
func (m *Machine) noteBatch(s *storeState, first message.ID, how *posting) {
	switch {
	case how.isPut(s):
		m.notePut(s, first)
	case s.putsFrom() == 0:
	case len(how.whole(s)) == 0:
		s.noteLoss(s.last())
	}
}

// isPut reports whether the batch is only for independent maps. It may be a recovered one.
func (h *posting) isPut(s *storeState) bool {
	if h.only != nil {
		return h.only.independent
	}
	if !h.recovery.GetUnretained() {
		return false
	}
	shares := func(name string) bool { return s.names[name] == nil || !s.names[name].independent }
	return len(h.recovery.Durables) > 0 && !slices.ContainsFunc(h.recovery.Durables, shares)
}

// noteLeaving records that the pending messages of d in [first, last] are about to leave it.
func (d *durableState) noteLeaving(first, last message.ID) {
	s := d.store
	if s.putsFrom() == 0 || d.keyed() {
		return
	}
	if first = max(first, s.putsFrom()); first > last {
		return
	}
	d.pending.Runs(first, last, func(id message.ID, n uint64) bool {
		s.noteLoss(d.lastOfItsOwn(Range{id, id + message.ID(n) - 1}))
		return true
	})
}

// lastOfItsOwn returns the last id of r that no other durable without a matcher has, or 0. Those with a matcher may be many, so they do not count.
func (d *durableState) lastOfItsOwn(r Range) message.ID {
	var others []*durable.Pending
	for _, o := range slices.Backward(d.store.unmatched) { // a retention is near the end, and usually has them all
		if o == d {
			continue
		}
		switch n := o.pending.Count(r.First, r.Last); {
		case n > uint64(r.Last-r.First):
			return 0
		case n > 0:
			others = append(others, &o.pending)
		}
	}
	kept := wantedRuns(others, r.First, r.Last)
	if len(kept) == 0 || kept[len(kept)-1].Last < r.Last {
		return r.Last
	}
	if from := kept[len(kept)-1].First; from > r.First {
		return from - 1
	}
	return 0
}
