package service

import (
	"cmp"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
)

// ErrSuspended means that the cluster is suspended, so no subscriber can attach.
var ErrSuspended = errors.New("service: the cluster is suspended")

// ErrResumed means that the cluster was resumed before everything that had been
// delivered was settled or taken back.
var ErrResumed = errors.New("service: the cluster was resumed meanwhile")

// suspension is the leader's part in suspending the cluster. It hands out nothing.
// Subscribers can settle the messages that they hold during a grace period. Then the
// leader waits no longer. Leases, and subscribers with a holder id, keep the rest. The leader takes it
// back from the others, without counting a delivery. Times are in Now.Mono.
type suspension struct {
	since    int64  // when the leader saw the suspension; 0 if not suspended
	until    int64  // end of the grace period; 0 after it
	stopped  int64  // when the clock of dispatch stopped; 0 while it runs
	before   int64  // total nanoseconds of its earlier stops under this leader
	recalled uint64 // messages that were not settled in time
	waiters  []func(recalled uint64, err error)
}

// clock is the time of dispatch. It stands still while the cluster is suspended or the leader
// has no quorum, so that no delay or lease runs out.
func (s *Core) clock(now cluster.Now) int64 {
	return cmp.Or(s.suspension.stopped, now.Mono) - s.suspension.before
}

// stopClock stops the clock of dispatch, or lets it run.
func (x *suspension) stopClock(stop bool, now cluster.Now) {
	if stop {
		x.stopped = cmp.Or(x.stopped, max(1, now.Mono))
	} else if x.stopped != 0 {
		x.before, x.stopped = x.before+now.Mono-x.stopped, 0
	}
}

// suspended follows the applied state, and reports whether the cluster is suspended, so
// that nothing may be handed out.
func (s *Core) suspended(now cluster.Now) bool {
	x, on := &s.suspension, s.Machine.Suspended()
	switch {
	case !on && x.since == 0:
		return false
	case on && x.since == 0:
		x.since, x.recalled = max(1, now.Mono), 0
		x.until = x.since + s.Machine.Grace()
	case !on:
		x.since, x.until = 0, 0
		s.answerQuiet(ErrResumed)
		return false
	}
	if x.until != 0 && now.Mono >= x.until {
		x.until = 0
		for _, id := range sorted(s.durables) {
			t := s.durables[id]
			x.recalled += t.d.Held().Held
			for _, sub := range s.Subscribers(id) {
				if sub.Holder == 0 {
					t.d.Recall(sub.ID)
				}
			}
			t.taking.endStreams(perdurepb.Reason_REASON_SUSPENDED)
			s.markReady(t) // to hand out after the cluster is resumed
		}
	}
	if len(x.waiters) > 0 && s.quiet() {
		s.answerQuiet(nil)
	}
	return true
}

// quiet reports whether the leader waits for no message any more, and everything that subscribers
// settled is applied.
func (s *Core) quiet() bool {
	if len(s.waiting)+len(s.queued) > 0 || s.issued.Len() > 0 {
		return false
	}
	for _, t := range s.durables {
		if total := t.d.Held(); total.Settling > 0 || s.suspension.until != 0 && total.Held > 0 {
			return false
		}
	}
	return true
}

// AwaitQuiet calls done when all deliveries from before the suspension are settled, or the
// grace period is over. done gets the number of messages that were left. Its error is
// [ErrResumed] or [cluster.ErrNotLeader] if that happened first. It runs in a turn of
// the group and must not block.
func (s *Core) AwaitQuiet(done func(recalled uint64, err error)) {
	switch {
	case !s.led:
		done(0, cluster.ErrNotLeader)
	case !s.Machine.Suspended():
		done(0, ErrResumed)
	default:
		s.suspension.waiters = append(s.suspension.waiters, done)
	}
}

func (s *Core) answerQuiet(err error) {
	waiters := s.suspension.waiters
	s.suspension.waiters = nil
	for _, done := range waiters {
		done(s.suspension.recalled, err)
	}
}
