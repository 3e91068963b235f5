package access

import "time"

const (
	// freeOfName is how many attempts may fail for a name at one source before the next has to
	// wait. The pause begins with shortestPause and doubles up to longestPause.
	freeOfName = 5
	// freeOfSource is the same for all names at one source.
	freeOfSource = 20
	// freeSources is how many sources may fail for one name. Others then share one attempt in
	// each shortestPause. That does not lock the user out: a source where the user has logged in
	// does not wait, and another one gets its turn soon.
	freeSources   = 20
	shortestPause = time.Second
	longestPause  = time.Minute
	// forgiven is how long after the last failure all of them are forgotten.
	forgiven = 10 * time.Minute

	// throttled bounds each table of a throttle. An entry takes some 200 bytes and the name.
	throttled = 10_000
)

// throttle makes attempts wait that follow failed ones. It has no clock and is one goroutine's at
// a time.
type throttle struct {
	pairs   *recent[pair, attempts]
	sources *recent[string, attempts]
	names   *recent[string, attempts]
}

// pair is a name at a source.
type pair struct{ name, source string }

// attempts are the failed attempts of one kind.
type attempts struct {
	failed int
	last   time.Time // failure
	next   time.Time // when the next attempt is allowed
	proven bool      // the last attempt succeeded
}

func newThrottle() *throttle {
	return &throttle{newRecent[pair, attempts](throttled), newRecent[string, attempts](throttled), newRecent[string, attempts](throttled)}
}

// pause returns how long an attempt must wait, or 0.
func (t *throttle) pause(name, source string, now time.Time) time.Duration {
	p := t.pairs.get(pair{name, source})
	pause := max(p.wait(now), t.sources.get(source).wait(now))
	if p != nil && p.proven {
		return pause
	}
	return max(pause, t.names.get(name).wait(now))
}

// wait is pause for an attempt that begins if it gets 0. Call it once for each attempt.
func (t *throttle) wait(name, source string, now time.Time) time.Duration {
	pause, p, n := t.pause(name, source, now), t.pairs.get(pair{name, source}), t.names.get(name)
	if pause == 0 && (p == nil || !p.proven) && n != nil && !n.stale(now) && n.failed >= freeSources {
		n.next = now.Add(shortestPause) // this attempt takes the turn
	}
	return pause
}

// fail records a failed attempt.
func (t *throttle) fail(name, source string, now time.Time) {
	p := t.pairs.put(pair{name, source})
	if first := p.stale(now); first { // one source counts once
		n := t.names.put(name)
		n.forget(now)
		n.failed++
		n.last = now
	}
	p.fail(freeOfName, now)
	t.sources.put(source).fail(freeOfSource, now)
}

// succeed records that the user has logged in.
func (t *throttle) succeed(name, source string) {
	*t.pairs.put(pair{name, source}) = attempts{proven: true}
}

// know is succeed for a remembered password. It forgives no failure, because a program may log in with each request.
func (t *throttle) know(name, source string) { t.pairs.put(pair{name, source}).proven = true }

func (a *attempts) wait(now time.Time) time.Duration {
	if a == nil {
		return 0
	}
	return max(0, a.next.Sub(now))
}

// stale reports whether there was no failure lately.
func (a *attempts) stale(now time.Time) bool { return a.failed == 0 || now.Sub(a.last) > forgiven }

func (a *attempts) forget(now time.Time) {
	if a.stale(now) {
		*a = attempts{proven: a.proven}
	}
}

func (a *attempts) fail(free int, now time.Time) {
	a.forget(now)
	a.failed++
	a.last = now
	if over := a.failed - free; over >= 0 {
		a.next = now.Add(min(longestPause, shortestPause<<min(over, 10)))
	}
}
