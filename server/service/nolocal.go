package service

import (
	"slices"

	"github.com/perdure/perdure/store"
)

// A subscriber that refuses local messages gets none that its own client process publishes. The
// state machine must know the publisher sessions of that process before they publish. Subscribers
// and publishers join in turns of the group, so the one that comes later sees the other.

// RefuseLocal returns the sessions whose publishers are connected and belong to the client process of
// a subscriber, ascending. Until Unclaim is called, Refusing has its durable.
func (s *Core) RefuseLocal(sub *Subscription) (sessions []uint64) {
	s.refusing[claim{durable: sub.Durable, process: sub.Process}] = struct{}{}
	for _, p := range s.publishers {
		if p.Process == sub.Process && p.Session != 0 {
			sessions = append(sessions, p.Session)
		}
	}
	slices.Sort(sessions)
	return slices.Compact(sessions)
}

// Refusing returns the durables whose subscribers refuse the messages of a client process,
// ascending.
func (s *Core) Refusing(process uint64) (durables []uint64) {
	if process == 0 {
		return nil
	}
	s.Machine.Durables(0, func(d store.Durable) bool {
		if _, joins := s.refusing[claim{durable: d.ID(), process: process}]; joins || d.NoLocal() == process {
			durables = append(durables, d.ID())
		}
		return true
	})
	return durables
}
