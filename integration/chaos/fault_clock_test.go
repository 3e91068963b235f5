package chaos

import "time"

const year = 365 * 24 * time.Hour

// clockStep sets the clock of one server, or of all, and corrects it after a while. The cluster goes by the median of
// the servers that it hears. No step excuses a delay, a time to live or a lease.
//
// A realm that began with a release may be below level 2. There, all clocks are ahead by seconds at most, because the cluster needs as long to recover.
var clockStep = fault{name: "clock", kind: crash, inside: true, do: func(u *turn) error {
	steady := u.old == "" && u.back == ""
	servers, by := u.victims()[:1], pick(u.rng, []time.Duration{-3 * time.Hour, -time.Second, time.Second, 3 * time.Hour})
	switch {
	case steady && u.rng.IntN(4) > 0:
		servers, by = u.fleet.Nodes, pick(u.rng, []time.Duration{-1, 1})*pick(u.rng, []time.Duration{2 * time.Second, time.Hour, year, year})
	case u.rng.IntN(2) == 0 && !steady:
		servers, by = u.fleet.Nodes, pick(u.rng, []time.Duration{-3 * time.Hour, -2 * time.Second, 2 * time.Second})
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
	if !steady {
		u.unsettles(timeStood)
	}
	leap := func(d time.Duration) {
		if len(servers) > 1 && !steady {
			u.hazards.mu.Lock()
			defer u.hazards.mu.Unlock()
			u.hazards.ahead = max(u.hazards.ahead, d)
		}
	}
	leap(by)
	began := time.Now()
	for _, n := range servers {
		n.SetClock(by)
	}
	u.lasts(5 * time.Second)
	leap(min(-by, time.Since(began))) // the time of the cluster has stood still, and now catches up
	for _, n := range servers {
		n.SetClock(0)
	}
	return nil
}}

// clocksAhead returns the most that the time of a cluster below level 2 has been ahead, or has leapt forward.
func (h *hazards) clocksAhead() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ahead
}

// stampedAt returns a moment that is not before the storing of a message which was sent at sent. The stamp may be of wrong clocks.
func stampedAt(sent, stamp time.Time) time.Time {
	if now := time.Now(); stamp.Before(sent) || stamp.After(now) {
		return now
	}
	return stamp
}
