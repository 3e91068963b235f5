package durable

import (
	"slices"

	"github.com/perdure/perdure/message"
)

// Set is a set of ids that is never saved. It stays small however scattered they are. Change it only
// with Add and Delete. The zero value is empty.
type Set struct{ Pending }

// Add adds the ids from first to last.
func (s *Set) Add(first, last message.ID) {
	s.AddRange(first, uint64(last-first)+1)
	s.track = Tracker{}
}

// AddAll adds the ids of another set. An empty set copies whole pages, however many runs they have.
func (s *Set) AddAll(p *Pending) {
	if s.size == 0 {
		s.spans, s.size = slices.Clone(p.spans), p.size
		for i := range s.spans {
			x := &s.spans[i]
			x.list, x.mark = slices.Clone(x.list), Mark{}
			if x.bits != nil {
				x.bits = new(*x.bits)
			}
		}
		return
	}
	p.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		s.AddRange(first, n)
		return true
	})
	s.track = Tracker{}
}

// Delete removes the ids from first to last.
func (s *Set) Delete(first, last message.ID) {
	if s.size > 0 {
		s.RemoveRange(first, last)
		s.track = Tracker{}
	}
}
