package chaos

import "time"

// clockStep sets the clock of one server, or of all, and corrects it after a while. A single clock may be
// wrong by hours, because the cluster goes by the median of the servers that it hears. If a server is alone, it
// has no majority. All clocks are ahead by seconds at most, because the cluster needs as long to recover.
var clockStep = fault{name: "clock", kind: crash, inside: true, do: func(u *turn) error {
	servers, by := u.victims()[:1], pick(u.rng, []time.Duration{-3 * time.Hour, -time.Second, time.Second, 3 * time.Hour})
	if u.rng.IntN(2) == 0 {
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
	u.unsettles(timeStood)
	leap := func(d time.Duration) {
		if len(servers) > 1 {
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

// clocksAhead returns the most that the time of the cluster has been ahead, or has leapt forward.
func (h *hazards) clocksAhead() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ahead
}
