package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/fifo"
)

// termState has the fields that last one term as leader, from Lead to Unlead. A follower has an empty one.
//
// Many of them wait for a command of the term, and that command may be lost with the leadership.
//
// Invariant: each term begins like the service's first one. Unlead replaces the whole struct, so a new field
// needs no reset. If callers wait in the field, Unlead must answer them first.
//
// Example: a purge halts a durable, and the service steps down before the purge is applied. The halt ends
// with the term, so the durable delivers when the service leads again.
type termState struct {
	dispatchState // a load replaces this part within the term

	led    bool  // the service leads
	quorum bool  // as of the last call of Settled
	now    int64 // the time of dispatch, as of the last call of Settled or Supersede

	queued  []queued           // for the next entry; bounded by the streams and their credit
	issued  fifo.Queue[issued] // in entries that are not applied yet
	entries fifo.Queue[int]    // how many of those commands each entry has

	halts         map[uint64]int             // by durable: the purges and moves under way; see halt.go
	rosterStreams map[string][]*RosterStream // by the name of the roster
	orderRevision uint64                     // the revision that reorder has seen

	upkeep     upkeep
	suspension suspension
	advancing  advancing
	compacting compacting
}

func newTermState() termState {
	return termState{
		dispatchState: newDispatchState(),
		halts:         map[uint64]int{},
		rosterStreams: map[string][]*RosterStream{},
	}
}

// Lead implements [cluster.Leading].
func (s *Core) Lead(term uint64, now cluster.Now) {
	s.termState = newTermState() // late calls of the last term's streams may have written to it
	s.led, s.term = true, term
	s.Machine.Count(true)
	s.upkeep = newUpkeep(now)
	s.notePinned()
	s.OnLead()
	if len(s.Machine.Replays()) > 0 {
		s.OnReplay()
	}
}

// Unlead implements [cluster.Leading]: it ends all streams, so that clients look for
// the new leader.
func (s *Core) Unlead() {
	s.led = false // before any callback, so that none can begin new work
	s.Machine.Count(false)
	for _, q := range s.queued { // so that their waiters are told
		s.issued.Push(q.issued)
	}
	s.endStreams()
	s.endRosterStreams()
	s.answerQuiet(cluster.ErrNotLeader)
	s.termState = newTermState()
	s.watchers.wakeAll()
}

// Leads returns the term, and reports whether the service leads.
func (s *Core) Leads() (term uint64, ok bool) { return s.term, s.led }
