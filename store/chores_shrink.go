package store

import (
	"maps"
	"slices"

	"github.com/perdure/perdure/message"
)

// After its limit was lowered, a large store may have to give up millions of retained messages for the next publish. Instead, that
// publish fits if the store gives up twice what it gains. A chore gives up the rest.

// stillFreeing ends the refusal of a store whose chores will make room.
const stillFreeing = "; the store is still working off a deletion or a changed limit, so try again in a few seconds"

// freesRoom reports whether s may count messages that a chore is about to remove. It then cannot tell which retained ones it must give up.
func (m *Machine) freesRoom(s *storeState) bool {
	return m.chores.in(s, choreRelease) || m.chores.in(s, choreLimit)
}

// mayGiveUp reports whether s gives up retained messages when it is full.
func (m *Machine) mayGiveUp(s *storeState) bool {
	all := m.retained(s)
	return all != nil && ends(all.rules) && !all.rules.DiscardRefuse && !m.rules.letters[s.id]
}

// mayOverdraw reports whether a store that frees room may pass its limits, and give up retained messages afterwards. A store whose
// retention only its limits bound is always full, and must not refuse its publishers. One that a durable fills must.
func (m *Machine) mayOverdraw(s *storeState, growth volume) bool {
	limits := s.limitsFor(growth)
	if !m.mayGiveUp(s) || !s.held().plus(growth).within(limits.withReserve()) {
		return false
	}
	n := s.longestBacklog()
	return volume{n, n * share(s.bytes, max(1, s.messages))}.plus(growth).within(limits)
}

// longestBacklog returns a number of messages that s would hold at least without its retention.
func (s *storeState) longestBacklog() (n uint64) {
	for _, d := range s.durables {
		if !d.retains() {
			n = max(n, d.pending.Len())
		}
	}
	return n
}

// large reports whether s makes room in pieces.
func (m *Machine) large(s *storeState) bool {
	steps := m.piece().steps
	return m.level >= LevelPieces && len(s.index.pages)*pageBatches > steps/2 && s.messages > uint64(steps/2)
}

// shrinkPiece gives up the oldest retained batches that make room in s.
func (m *Machine) shrinkPiece(s *storeState, e *effort) (done bool, err error) {
	if !m.mayGiveUp(s) || s.held().within(s.limits()) {
		return true, nil
	}
	p := &roomPlan{s: s}
	m.choose(p, s.held(), e, func(after volume) bool { return after.within(s.limits()) || !e.left() })
	s.spare.tidy()
	if m.overtakesReplay(p) {
		return true, nil // a later publish begins the chore again
	}
	return e.left(), m.giveUp(p)
}

// skipper returns a function that passes over batches that cannot make room for p, without opening their pages. Its argument
// is the id after a batch.
func (p *roomPlan) skipper(all *durableState) func(message.ID) message.ID {
	x, losing := &p.s.index, slices.Sorted(maps.Keys(p.losses))
	return func(from message.ID) message.ID {
		id, _, ok := all.pending.NextRun(from)
		if !ok {
			return p.s.last() + 1
		}
		end := p.s.last() + 1
		if at, _ := slices.BinarySearch(losing, from); at < len(losing) {
			end = losing[at]
		}
		for _, page := range x.pages[x.pageOf(id):] {
			if id >= end || page.batches != nil || !page.shared {
				break
			}
			id = page.last + 1
		}
		return min(id, end)
	}
}
