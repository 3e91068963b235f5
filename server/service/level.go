package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// raising is what a leader knows about the need for higher levels in its term.
type raising struct {
	issued store.Level // the highest Raise that the service has issued

	wants  string // what has done without a level
	wanted store.Level

	forecast store.Forecast
	needs    string // what the forecast has found to need store.LevelRoom
}

// foresees reports whether the leader must still look for commands that need store.LevelRoom. Later levels have no
// forecast, because only an operator raises them.
func (s *Service) foresees() bool { return s.led && s.MayRaise != nil && !s.has(store.LevelRoom) }

// Preview implements [cluster.Previewing]. The service's own commands come first in an entry, so
// the level rises before the command that needs it.
func (s *Service) Preview(command, body []byte) {
	if s.foresees() {
		s.raise(s.raising.forecast.Propose(s.Machine, command, body))
	}
}

// review looks at the results of an entry of this term.
func (s *Service) review(e cluster.Entry, results []store.Result) {
	for i := 0; i < len(e.Commands) && s.foresees(); i++ {
		s.raise(s.raising.forecast.Applied(s.Machine, e.Commands[i], results[i]))
	}
}

// raise issues a Raise if something needs it, and the cluster may rise.
func (s *Service) raise(needs string) {
	if needs == "" {
		return
	}
	s.raising.needs = needs
	s.reach(store.LevelRoom, needs)
}

// has reports whether the next command that the service issues has a level.
func (s *Service) has(level store.Level) bool { return max(s.Level(), s.raising.issued) >= level }

// reach is has, but it first issues a Raise if the cluster may rise. what names the thing that needs it.
func (s *Service) reach(level store.Level, what string) bool {
	switch {
	case s.has(level):
		return true
	case s.MayRaise == nil || !s.MayRaise(level):
		s.raising.wants, s.raising.wanted = what, level
		return false
	}
	s.raising.issued = level
	s.enqueue(store.AppendRaise(nil, level), issued{then: func(r store.Result) {
		if s.OnRaised != nil && r.Last < uint64(level) {
			s.OnRaised(level, what)
		}
	}})
	return true
}

// LevelWaits returns what has needed a level that the cluster does not have, or "". Only a leader
// knows it.
func (s *Service) LevelWaits() (what string, level store.Level) {
	if !s.foresees() {
		return "", 0
	}
	return s.raising.needs, store.LevelRoom
}

// LevelWanted is LevelWaits for guarantees of delivery, which the cluster lacks as it did in an earlier release.
func (s *Service) LevelWanted() (what string, level store.Level) {
	if !s.led || s.has(s.raising.wanted) {
		return "", 0
	}
	return s.raising.wants, s.raising.wanted
}

var (
	_ cluster.Previewing = (*Service)(nil)
	_ cluster.Lazy       = (*Service)(nil)
)
