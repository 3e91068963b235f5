package httpapi

import (
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
)

// slots bounds the requests that the API works on.
type slots struct {
	taken chan struct{}

	mu struct {
		sync.Mutex
		ofUser map[string]int // requests that have a slot or wait for one
	}
}

func newSlots(most int) *slots {
	s := &slots{taken: make(chan struct{}, most)}
	s.mu.ofUser = map[string]int{}
	return s
}

// enter waits a moment for a slot. user is empty for anonymous requests, which may use all slots.
func (s *slots) enter(ctx context.Context, user string) (leave func(), err error) {
	if share := (cap(s.taken) + 1) / 2; s.count(user, 1) > share && user != "" {
		s.count(user, -1)
		return nil, httpjson.Failuref("OVERLOADED", "user %q has %d requests in progress at this server, which is the limit; wait for their answers", user, share)
	}
	patience := time.NewTimer(slotPatience)
	defer patience.Stop()
	select {
	case s.taken <- struct{}{}:
		return func() {
			<-s.taken
			s.count(user, -1)
		}, nil
	case <-patience.C:
	case <-ctx.Done():
	}
	s.count(user, -1)
	return nil, httpjson.Failuref("OVERLOADED", "the server works on %d requests of the admin API, which is the limit; try again soon, or ask another server", cap(s.taken))
}

func (s *slots) count(user string, change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.mu.ofUser[user] + change
	if s.mu.ofUser[user] = n; n == 0 {
		delete(s.mu.ofUser, user)
	}
	return n
}
