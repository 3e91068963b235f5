package service

import "fmt"

// CheckDispatchers returns the first broken invariant of a durable's dispatcher, or nil. A follower has no dispatchers.
// Only tests and the simulator call it, between two calls of the service.
func (s *Core) CheckDispatchers() error {
	for _, id := range sorted(s.durables) {
		if err := s.durables[id].d.Check(); err != nil {
			return fmt.Errorf("the dispatcher of durable %d: %w", id, err)
		}
	}
	return nil
}
