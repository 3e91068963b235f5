package hosted

import (
	"sync"
	"time"
)

// standstillAge is how long a refusal counts. Waiting workers try again more often.
const standstillAge = 3 * time.Second

// Standstill remembers that a full store has refused a worker's result, although that could use the reserve.
// Those workers cannot empty the store, so an operator may have to act.
type Standstill struct {
	mu struct {
		sync.Mutex
		last time.Time
		why  string
	}
}

// Note records such a refusal.
func (s *Standstill) Note(now time.Time, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.last, s.mu.why = now, why
}

// Problems returns a line for the status while workers wait.
func (s *Standstill) Problems(now time.Time) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.mu.last) > standstillAge {
		return nil
	}
	return []string{"workers stand still, because their results have no room: " + s.mu.why +
		"; let consumers take the results or another backlog of that store, or raise the limit"}
}
