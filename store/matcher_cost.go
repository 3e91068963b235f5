package store

import "github.com/perdure/perdure/message"

// The cost of matchers is not a part of the state, and no command depends on it. The leader judges a
// new durable before it proposes it. So the budget holds at every level, and loaded durables need not fit.

// MatchingCosts yields the name of each store that has matchers, and what these cost.
func (m *Machine) MatchingCosts(yield func(store string, cost message.Cost) bool) {
	for _, s := range m.stores {
		if s.matchers.Len() > 0 && !yield(s.spec.name, s.matchers.Cost()) {
			return
		}
	}
}

// MatchingWith returns what the matchers of a store cost now, and what they would cost with a further one. others
// is the memory of the matchers of all other stores.
func (m *Machine) MatchingWith(store uint64, more *message.Matcher) (now, with, others message.Cost) {
	for _, s := range m.stores {
		if s.id == store {
			now, with = s.matchers.Cost(), s.matchers.CostWith(more)
		} else if s.matchers.Len() > 0 {
			others.Bytes += s.matchers.Cost().Bytes
		}
	}
	return now, with, others
}

// Wanted says which messages of a batch the durables of a store would take by their matchers. It is valid until the
// machine changes.
type Wanted struct {
	count  int
	bySlot []positions
}

// Wanted matches a batch that is not stored.
func (m *Machine) Wanted(store uint64, b message.Batch) Wanted {
	w, s := Wanted{count: b.Count()}, m.store(store)
	if s == nil || s.matchers.Len() == 0 {
		return w
	}
	w.bySlot = make([]positions, len(s.slots))
	m.scratch.search.Start(&s.matchers, b)
	for i := range b.Count() {
		m.scratch.keys = m.scratch.search.Match(i, m.scratch.keys[:0])
		for _, slot := range m.scratch.keys {
			w.bySlot[slot].add(i)
		}
	}
	m.scratch.search.End()
	return w
}

// By returns the positions of the messages that a durable of the store would take, and their number. at is nil if
// it has no matcher.
func (w Wanted) By(v Durable) (at []int, n int) {
	if v.d.matcher == nil {
		return nil, w.count
	}
	at = appendPositions(nil, &w.bySlot[v.d.slot], 0)
	return at, len(at)
}
