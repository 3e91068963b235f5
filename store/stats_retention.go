package store

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// These bound the work of [Machine.Spare], which a scrape does for each store: the runs of ids that it unites, and the batches that it weighs.
const (
	spareRuns    = 4096
	spareBatches = 256
)

// Evicted returns how many retained messages the store has dropped before their time: for the size of its retention, or to make room.
func (m *Machine) Evicted(v Store) uint64 {
	all := m.retained(v.s)
	if all == nil {
		return 0
	}
	return Durable{all}.Dropped(Discarded)
}

// Spare estimates how much of its size a store would give up to stay within its limits: the messages that only its retention keeps.
// It returns 0 for a store without limits, and for one whose retention does not give way.
func (m *Machine) Spare(v Store) (messages, bytes uint64) {
	s := v.s
	if s.limits() == (volume{}) || !m.mayGiveUp(s) {
		return 0, 0
	}
	var wanted durable.Pending
	work := spareRuns
	for _, d := range s.durables {
		if d.retains() {
			continue
		}
		d.pending.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
			wanted.AddRange(first, n)
			work--
			return work > 0
		})
		if work <= 0 {
			break
		}
	}
	needed := volume{wanted.Len(), s.sizeOf(&wanted, spareBatches, (*batch).share)}
	if work <= 0 { // the backlogs may overlap, so this errs towards a full store
		needed = volume{s.backlog(), s.backlog() * share(needed.bytes, needed.messages)}
	}
	rest := s.held().minus(needed)
	return rest.messages, rest.bytes
}

// backlog returns the sum of the messages that the durables and links of s want.
func (s *storeState) backlog() (n uint64) {
	for _, d := range s.durables {
		if !d.retains() {
			n += d.pending.Len()
		}
	}
	return n
}
