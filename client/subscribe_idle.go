package client

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/internal/lean"
)

// A subscription rests while it has no message, and the server owes it nothing. It then has no goroutine and no running timer, and
// shares its heartbeats: see [idle.Pulse]. Any frame but a heartbeat, in either direction, ends the rest.
//
// For example, a program has 1,000 subscriptions, and one gets a message. That one sends its own heartbeats until the server has
// confirmed the acknowledgement. The other 999 notice nothing.

// pulsePath names the streams that share their fate: they have the same connections, and the same leader.
type pulsePath struct {
	connection        any
	address, endpoint string
}

// joinPulse lets a new stream rest, if its server and its path allow that. A stream that waits for a direct path must keep looking for it.
func (l *subscribeLink) joinPulse() {
	l.idler = lean.IdlerOf(l.stream.Context())
	connection := l.idler.Direct()
	if !l.opened.SharesHeartbeats || connection == nil || l.Path.Load().Relayed() && l.Router.MayDial(l.Address) {
		return
	}
	times := idle.Times{Interval: route.Beat(l.opened.HeartbeatMs), Overdue: l.Doubt.Idle, Timeout: l.Silence}
	l.Share.Store(l.Router.Pulses.Join(pulsePath{connection, l.Address, l.Endpoint}, times, l))
	if l.Share.Load().Worthwhile() {
		l.LeaveTrail()
	}
}

// Carry implements [idle.Stream].
func (l *subscribeLink) Carry() { l.wake.Wake() }

// Overdue implements [idle.Stream].
func (l *subscribeLink) Overdue() { l.Doubt.Timer.Reset(0) }

// Lost implements [idle.Stream].
func (l *subscribeLink) Lost(why error) {
	if why == nil {
		l.TimeOut()
	} else {
		idle.Spread(l.Silence, func() { l.Cancel(why) })
	}
}

// rest makes the sender quiet if its ticks have nothing to do, and otherwise ends that. It reports whether the sender is quiet.
func (s *Subscription) rest(l *subscribeLink) bool {
	share := l.Share.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	waits := slices.ContainsFunc(s.mu.queue, func(c *chunk) bool { return c.next < c.count })
	idle := s.mu.err == nil && l.lost == nil && l.owed.IsZero() && s.drained() && !waits
	s.mu.busy = s.mu.busy && !idle
	quiet := idle && share.Worthwhile()
	if quiet && !share.Quiet() && s.mu.waiting > 0 {
		s.arrived.nudge() // the receiver of a gateway may sleep now
	}
	share.SetQuiet(quiet)
	return quiet
}

// dismiss reports whether a receiver that has found no message may sleep: see forgateway.Settings.Alarm. It still counts as
// waiting. The caller holds the lock, and has called beginWait.
func (s *Subscription) dismiss() bool {
	if s.mu.link == nil || !s.mu.link.Share.Load().Quiet() {
		return false
	}
	alarm := s.cfg.gateway.Alarm
	if alarm == nil {
		return false
	}
	if s.mu.sleeper != nil {
		s.mu.waiting--
	}
	s.mu.sleeper = alarm
	return true
}

// wakeSleeper wakes such a receiver. The caller holds the lock.
func (s *Subscription) wakeSleeper() {
	if alarm := s.mu.sleeper; alarm != nil {
		s.mu.sleeper = nil
		s.mu.waiting--
		alarm.Wake()
	}
}

// rampToResume returns the ramp on which the subscription waits before it looks for its next stream. It returns nil if the subscription
// has work, or if waiting could cost it its turn, its durable, or its retry duration.
func (s *Subscription) rampToResume() *idle.Ramp {
	s.mu.Lock()
	defer s.mu.Unlock()
	works := s.mu.busy || !s.drained() || s.mu.credit.Askers() > 0 || s.mu.err != nil
	hasTurn := kindOf(s.mu.opened.Kind) != KindShared || s.cfg.standby || s.cfg.grouped
	expires := strings.Contains(s.mu.opened.Rules, `"durable_ttl"`)
	if works || hasTurn || expires || s.cfg.retry != RetryForever {
		return nil
	}
	return cmp.Or(s.cfg.gateway.Ramp, &s.c.router.Ramp)
}
