package chaos

import "time"

const year = 365 * 24 * time.Hour

// clockStep sets the clock of one server, or of all, and corrects it after a while. The cluster goes by the median of
// the servers that it hears. No step excuses a delay, a time to live or a lease.
var clockStep = fault{name: "clock", kind: crash, inside: true, do: func(u *turn) error {
	servers, by := u.victims()[:1], pick(u.rng, []time.Duration{-3 * time.Hour, -time.Second, time.Second, 3 * time.Hour})
	if u.rng.IntN(4) > 0 {
		servers, by = u.fleet.Nodes, pick(u.rng, []time.Duration{-1, 1})*pick(u.rng, []time.Duration{2 * time.Second, time.Hour, year, year})
	}
	if !u.hazards.clockWrong.CompareAndSwap(false, true) {
		return errNotNow
	}
	defer u.hazards.clockWrong.Store(false)
	if !u.take(servers...) {
		return errNotNow
	}
	u.say("%v by %v", names(servers), by)
	defer u.docket.excuse(clocksWrong, "", time.Now())()
	for _, n := range servers {
		n.SetClock(by)
	}
	u.lasts(5 * time.Second)
	for _, n := range servers {
		n.SetClock(0)
	}
	return nil
}}

// stampedAt returns a moment that is not before the storing of a message which was sent at sent. The stamp may be of wrong clocks.
func stampedAt(sent, stamp time.Time) time.Time {
	if now := time.Now(); stamp.Before(sent) || stamp.After(now) {
		return now
	}
	return stamp
}
