package cluster

import "slices"

// The admission of a new replica needs a commit, and a closed gate lets nothing commit without the standbys. So a
// group whose standbys have lost their data would wait for ever. While the gate holds, the leader therefore excuses
// a standby whose server asks for a new replica: it counts that seat as if it had all chosen entries.
//
// The lost replica could have stored these entries just before it was lost, so they weaken no promise. They are few,
// because a leader seals nothing while the gate holds. The gate holds until the new replicas have them. A promotion
// does not count a new replica before it has its own admission, which follows them in the log.
//
// A lost replica may also have forgotten a pledge to a promotion. So the leader excuses it only if each other seat of
// the set has answered since the request, or asks for a new replica, too.

// excusable reports whether a seat is one of a standby that the gate waits for.
func (r *Replica) excusable(seat uint64) bool {
	return slices.Contains(slices.Concat(r.obeyed()...), seat) && !r.votesNow(r.occupant(seat))
}

// lostSince returns since when the server of a standby waits for a new replica, or 0. A request does not count if the
// replica has spoken since.
func (r *Replica) lostSince(seat uint64) int64 {
	for _, a := range slices.Backward(r.readmissions) {
		if id := r.occupant(seat); a.seat == seat && !r.votesNow(id) && r.heard[id] < a.since {
			return a.since
		}
	}
	return 0
}

// excuse returns up to which entry a gate that holds may pass without its lost standbys, or 0.
func (r *Replica) excuse(now Now) uint64 {
	g := &r.gate
	for i := range r.readmissions {
		if a := &r.readmissions[i]; a.since == 0 {
			a.since = now.Mono
		}
	}
	if !g.held || len(r.readmissions) == 0 {
		return 0
	}
	passed, excused := g.chosen, false
	for _, set := range r.obeyed() {
		var asked int64
		for _, seat := range set {
			asked = max(asked, r.lostSince(seat))
		}
		allAnswer := asked != 0 && !slices.ContainsFunc(set, func(seat uint64) bool {
			return r.lostSince(seat) == 0 && r.echoed[r.occupant(seat)] < asked
		})
		excused = excused || allAnswer
		passed = min(passed, reached(set, func(seat uint64) uint64 {
			if allAnswer && r.lostSince(seat) != 0 {
				return g.chosen
			}
			return r.stores(r.occupant(seat))
		}))
	}
	if !excused {
		return 0
	}
	g.owed = max(g.owed, passed)
	return passed
}

// admitHeld takes a request for a new replica while the gate holds. That may last for long, so a request replaces an
// earlier one for its seat.
func (r *Replica) admitHeld(a readmission) {
	if !r.excusable(a.seat) {
		a.done(0, ErrHeld)
		return
	}
	r.wake()
	i := slices.IndexFunc(r.readmissions, func(earlier readmission) bool { return earlier.seat == a.seat })
	if i < 0 {
		r.readmissions = append(r.readmissions, a)
		return
	}
	earlier := r.readmissions[i]
	a.number = earlier.number
	r.readmissions[i] = a
	earlier.done(0, ErrHeld)
}
