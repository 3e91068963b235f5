package store

import (
	"math"
	"slices"
)

// A cluster that is formed again keeps the whole log of its source. The last entries of that log may never
// have been committed, and a later leader may have confirmed their ids for other messages. So these entries
// are applied behind a fork: their messages stay, and get ids that nobody knows.
//
// The functions of this file change a machine outside its log. Such a machine is only good for being saved.

// ExpectDoubt lets doubted messages keep their origins, so that links do not send them twice. Call it before m has
// any state. Until EndDoubt, a second machine gets the same pages and entries, and doubts nothing. So it knows the ids
// that the old leader gave. m cannot count them itself: with other ids, it may accept other commands.
func (m *Machine) ExpectDoubt() {
	m.original = New()
	m.original.owned = map[uint32]stretch{}
}

// ownOrigin returns the origin that an original has given to the batch at an offset of its last entry. m may be nil.
func (m *Machine) ownOrigin(offset uint32) (s stretch, ok bool) {
	if m != nil {
		s, ok = m.owned[offset]
	}
	return s, ok
}

// Doubt makes each store continue in a higher epoch, which is at least its floor. It keeps its lineage.
func (m *Machine) Doubt(at Place, floor func(store uint64) int) {
	m.doubted = map[uint64]bool{}
	for _, s := range m.stores {
		if epoch := max(floor(s.id), int(s.epoch)+EpochGap); epoch <= math.MaxUint16-EpochGap {
			m.storeTrack.Touch(&s.mark, s.id)
			s.history.lineage = m.Lineage(at, s.id)
			s.history.forks = append(slices.Clone(s.history.forks), Fork{Last: s.last(), Epoch: uint16(epoch), LastSession: m.session})
			s.epoch, s.counter, m.doubted[s.id] = uint16(epoch), 0, true
		}
	}
}

// EndDoubt takes the forks of Doubt back in the stores that have assigned no id since.
func (m *Machine) EndDoubt() {
	m.original = nil
	for _, s := range m.stores {
		h := &s.history
		if !m.doubted[s.id] || len(h.forks) == 0 {
			continue
		}
		m.storeTrack.Touch(&s.mark, s.id)
		if f := h.forks[len(h.forks)-1]; s.counter == 0 && s.epoch == f.Epoch {
			s.epoch, s.counter, h.forks = f.Last.Epoch(), f.Last.Counter(), h.forks[:len(h.forks)-1]
		} else {
			m.touchMeta()
			m.level, m.extended, h.forks = max(m.level, LevelFork), true, h.forks[max(0, len(h.forks)-maxForks):]
		}
		delete(m.doubted, s.id)
	}
}
