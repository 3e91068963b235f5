package service

import "errors"

// ErrHalted means that another move or a purge is under way in a durable.
var ErrHalted = errors.New("service: another move or a purge has halted the durable")

// halted reports whether a durable hands out nothing for now.
func (s *Service) halted(t *durableDispatch) bool {
	return s.Machine.Paused(t.id) || s.outdated[t.id] > 0 || s.halts[t.id] > 0
}
