package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// The default prefetch suits quick handlers. With slow ones, the first subscriber of a shared durable would take all jobs, and later
// ones would get none. So Consume steers the prefetch, unless the program or the definition has chosen one.
//
// The invariant: the subscription holds a message for each worker, and as many more as the workers finish within paceHorizon.
// For example, four workers hold 4 jobs of a second, 44 of 10 ms, and 256 of a millisecond.

const (
	paceHorizon = 100 * time.Millisecond
	// defaultSharedPrefetch is what servers give a shared durable whose definition names no prefetch. It is also the upper limit.
	defaultSharedPrefetch = 256
)

// pacing is the part of a subscription's steering that Consume controls. The subscription's lock guards it.
type pacing struct {
	workers int  // of all running calls of Consume
	kept    int  // messages that the program had before
	ahead   int  // messages beyond these
	limit   int  // their sum; 0 while the durable's prefetch holds
	never   bool // the program also receives or steers by itself, and may need all of the durable's prefetch
}

// mayPace reports whether nobody has chosen a prefetch. The caller holds the lock.
func (s *Subscription) mayPace(o *perdurepb.SubscribeOpened) bool {
	chosen := s.cfg.prefetch != 0 || s.cfg.steered() || s.mu.raised != 0 || o.CreditMessages != defaultSharedPrefetch
	return !chosen && !s.mu.steer.pace.never && o.Kind == perdurepb.Kind_KIND_SHARED
}

// addWorkers counts the workers of a Consume that begins, or that ends if n is negative. It reports whether they set the prefetch.
func (s *Subscription) addWorkers(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.mu.steer.pace
	if p.workers == 0 {
		p.kept, p.ahead, p.never = s.mu.handed, 0, p.never && (s.mu.waiting > 0 || s.mu.steer.demanded)
	}
	p.workers += n
	if p.workers == 0 || !s.mayPace(s.mu.opened) {
		return false
	}
	s.limitByPace()
	return true
}

// notePace takes the time that a handler needs for a message. It returns after how many messages a worker should report again.
func (s *Subscription) notePace(each time.Duration) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.mu.steer.pace
	ahead := int(min(time.Duration(p.workers)*paceHorizon/max(each, 1), defaultSharedPrefetch))
	if p.limit != 0 && (ahead > p.ahead || 2*ahead < p.ahead) { // so small changes release no messages
		p.ahead = ahead
		s.limitByPace()
	}
	return p.ahead + 1
}

func (s *Subscription) limitByPace() {
	x := &s.mu.steer
	x.on, x.due, x.pace.limit = true, true, x.pace.workers+x.pace.kept+x.pace.ahead
	s.nudgeLocked()
}

// endPacing returns to the durable's prefetch, because the program takes messages without Consume. The caller holds the lock.
func (s *Subscription) endPacing() {
	x := &s.mu.steer
	x.pace.never = true
	if x.pace.limit != 0 {
		x.pace.limit, x.due = 0, true
		s.nudgeLocked()
	}
}
