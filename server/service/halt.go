package service

import "errors"

// A purge or a move chooses messages that no subscriber holds. That choice must stay true until its command is applied.
//
// Invariant: a durable hands out nothing until each beginHalt has had its endHalt, or the term has ended. A load ends no
// halt, because the command may be applied after it. move.go has an example.

// ErrHalted means that another move or a purge is under way in a durable.
var ErrHalted = errors.New("service: another move or a purge has halted the durable")

// halted reports whether a durable hands out nothing for now.
func (s *Core) halted(t *durableDispatch) bool {
	return s.Machine.Paused(t.id) || s.outdated[t.id] > 0 || s.halts[t.id] > 0 || t.announcement.pending
}

// beginHalt stops the deliveries of a durable.
func (s *Core) beginHalt(durable uint64) { s.halts[durable]++ }

// endHalt ends one halt that began in this term.
func (s *Core) endHalt(durable uint64) {
	s.halts[durable]--
	if s.halts[durable] == 0 {
		delete(s.halts, durable)
	}
	if t := s.durables[durable]; t != nil {
		s.markReady(t)
	}
}
