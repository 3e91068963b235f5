package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/fifo"
)

// Lead implements [cluster.Leading].
func (s *Service) Lead(term uint64, now cluster.Now) {
	s.led, s.term = true, term
	s.Machine.Count(true)
	s.upkeep.lead(now)
	s.advancing, s.raising, s.compacting = advancing{}, raising{}, compacting{}
	s.notePinned()
	s.OnLead()
	if len(s.Machine.Replays()) > 0 {
		s.OnReplay()
	}
}

// Unlead implements [cluster.Leading]: it ends all streams, so that clients look for
// the new leader.
func (s *Service) Unlead() {
	s.led, s.quorum = false, false
	s.Machine.Count(false)
	for _, q := range s.queued { // so that their waiters are told
		s.issued.Push(q.issued)
	}
	s.queued = nil
	clear(s.halts)
	s.endStreams()
	s.endRosterStreams()
	s.unleadSuspended()
	s.issued, s.entries = fifo.Queue[issued]{}, fifo.Queue[int]{}
	s.watchers.wakeAll()
}

// Leads returns the term, and reports whether the service leads.
func (s *Service) Leads() (term uint64, ok bool) { return s.term, s.led }
