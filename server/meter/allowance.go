package meter

import (
	"sync"
	"time"
)

// Each connection may begin ownCalls calls at once, and then ownRate a second. All connections
// together may begin moreCalls and moreRate in addition. That suffices for a client that
// connects again with thousands of streams, and leaves most of the processors to calls that do
// something.
const (
	ownCalls, ownRate   = 20, 10
	moreCalls, moreRate = 20_000, 2_000
)

// allowance is how many calls may begin. The zero allowance is that of a new connection.
type allowance struct {
	used float64
	at   time.Time
}

// take uses one call. If there is none left, it returns how long to wait for the next.
func (a *allowance) take(now time.Time) time.Duration { return a.spend(now, ownCalls, ownRate) }

func (a *allowance) spend(now time.Time, most, rate float64) time.Duration {
	a.used = max(0, a.used-now.Sub(a.at).Seconds()*rate)
	a.at = now
	if a.used+1 > most {
		return max(1, time.Duration((a.used+1-most)/rate*float64(time.Second)))
	}
	a.used++
	return 0
}

// shared is the allowance of all users together, or of all strangers.
type shared struct {
	mu sync.Mutex
	allowance
}

// take uses one call. The caller must wait for the returned time before the call begins.
func (s *shared) take(now time.Time, most, rate float64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.spend(now, most, rate)
	if d > 0 {
		s.used++ // the caller waits for it
	}
	return d
}

// pause waits for a time, or until one of two channels is closed.
func pause(d time.Duration, one, other <-chan struct{}) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-one:
	case <-other:
	}
}
