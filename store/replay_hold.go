package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// A replayed message becomes pending only when the leader's search has reached it. A retention that dropped it before
// would leave a gap in a replay that was reported as begun.
//
// The invariant: a retention drops nothing that a replay has still to search. For example, a retention of 100 messages has 1 to 100,
// and a durable begins at 1. If 20 more arrive before the search, the retention has 120 for that moment. The search begins with the oldest
// messages, so the moment is short. The leader checks the start before it proposes the replay, so the machine checks once more.

// unsearched returns the first id that a replay in s has still to search, or the highest id. The retention keeps the messages from there on.
func (m *Machine) unsearched(s *storeState) message.ID {
	first := ^message.ID(0)
	if m.level < LevelHold || s.noReplays {
		return first
	}
	for _, d := range s.durables {
		if d.replaying() {
			first = min(first, d.ext.record.replay.next)
		}
	}
	s.noReplays = first == ^message.ID(0)
	return first
}

// heldFrom returns the first id that the limits and the time to live of d must leave alone for now, or the highest id.
func (m *Machine) heldFrom(d *durableState) message.ID {
	if !d.retains() {
		return ^message.ID(0)
	}
	return m.unsearched(d.store)
}

// releaseHeld applies the limits of the retention of s again, because a replay has continued or ended.
func (m *Machine) releaseHeld(s *storeState) {
	if all := m.retained(s); all != nil && m.level >= LevelHold {
		m.mayPass(all, ^message.ID(0))
	}
}

// overtakesReplay reports whether a plan gives up a message that a replay has still to search.
func (m *Machine) overtakesReplay(p *roomPlan) bool {
	n := len(p.giveUp)
	return n > 0 && p.giveUp[n-1].Last >= m.unsearched(p.s)
}

// refuseStart returns why a replay cannot begin in s, which has a retention, or a result that is OK.
func (m *Machine) refuseStart(s *storeState, start *statepb.Start) Result {
	if m.lostStart(s, start) {
		return Result{Code: StartGone, Detail: fmt.Sprintf("store %q has just dropped message %v; to do without it, begin with the earliest message",
			s.spec.name, message.ID(start.Needs))}
	}
	return m.roomForReplay(s, s.position(start))
}

// lostStart reports whether the retention of s has dropped the first message of a start since the leader checked it.
func (m *Machine) lostStart(s *storeState, start *statepb.Start) bool {
	if m.level < LevelHold || start.GetNeeds() == 0 {
		return false
	}
	return m.retained(s).outlived() != start.Dropped && m.firstRetained(s, 0) > message.ID(start.Needs)
}

// outlived returns how many messages d has dropped for their age, or for a limit.
func (d *durableState) outlived() uint64 {
	return Durable{d}.Dropped(Expired) + Durable{d}.Dropped(Discarded)
}

// firstRetained returns the first message from an id on that the retention of s has, or else the next id.
func (m *Machine) firstRetained(s *storeState, from message.ID) message.ID {
	if id, _, ok := m.retained(s).pending.NextRun(from); ok {
		return id
	}
	return s.last() + 1
}
