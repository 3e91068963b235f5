package chaos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
)

// Some promises hold only for healthy clients. A workload records each occasion on which the product keeps
// or breaks such a promise. Faults record excuses. When the realm has recovered, the run judges all occasions
// that had no excuse. It counts both kinds, and demands that some judged ones happened during maintenance.

// clientTimeout is the default of client_timeout, which the definition keeps.
const clientTimeout = 5 * time.Second

// cause is a set of reasons why a promise does not hold.
type cause uint

const (
	cutOff      cause = 1 << iota // a client was killed, closed, frozen or cut off, or no leader answered
	newHistory                    // a store moved to another class, or its cluster was formed again
	timeStood                     // the cluster was suspended
	clocksWrong                   // stamps and delivery times were wrong

	unhealthy       = cutOff | newHistory
	noExcuse  cause = 0
)

// span is a period. It has not ended if to is zero.
type span struct{ from, to time.Time }

func (s span) overlaps(o span) bool {
	return !s.from.After(o.to) && (s.to.IsZero() || !o.from.After(s.to))
}

// excuse is a period in which a cause affects one life, or all if who is "".
type excuse struct {
	span
	cause cause
	who   string
}

// occasion is a period in which the product had to keep a promise.
type occasion struct {
	span
	of     invariant
	unless cause
	who    []string // the lives that took part; a name that ends with "-" stands for all lives of a role
	breach string   // "" if the product kept the promise
}

func (e *excuse) covers(o *occasion) bool {
	return e.cause&o.unless != 0 && e.overlaps(o.span) && (e.who == "" || slices.ContainsFunc(o.who, func(who string) bool {
		return who == e.who || strings.HasSuffix(who, "-") && strings.HasPrefix(e.who, who)
	}))
}

// docket has the occasions of a run that are not judged yet, and all excuses.
type docket struct {
	mu          sync.Mutex
	waiting     []occasion
	excuses     []*excuse
	maintenance []span
	tallies     map[invariant]tally
}

// tally counts the occasions of an invariant.
type tally struct{ judged, inMaintenance, excused, excusedBreaches int }

// record adds an occasion. It ends now, unless it has an end.
func (d *docket) record(o occasion) {
	if o.to.IsZero() {
		o.to = time.Now()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = append(d.waiting, o)
}

// expect records an occasion of a life that began at from. The text describes the breach, unless kept is true.
func (l *life) expect(kept bool, of invariant, unless cause, from time.Time, format string, args ...any) {
	o := occasion{span: span{from: from}, of: of, unless: unless, who: []string{l.name}}
	if !kept {
		o.breach = l.name + " " + fmt.Sprintf(format, args...)
	}
	l.docket.record(o)
}

// excuse begins an excuse, and returns the function that ends it. Servers and clients may need
// client_timeout to notice that end.
func (d *docket) excuse(c cause, who string, from time.Time) (end func()) {
	e := &excuse{span: span{from: from}, cause: c, who: who}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.excuses = append(d.excuses, e)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		e.to = time.Now().Add(clientTimeout)
	}
}

// cutsOff excuses all clients until the turn ends.
func (u *turn) cutsOff() { u.undo = append(u.undo, u.docket.excuse(cutOff, "", time.Now())) }

// unsettles excuses all clients until the realm has recovered.
func (u *turn) unsettles(c cause) { u.docket.excuse(c, "", time.Now()) }

// maintained records a routine fault that has just ended.
func (d *docket) maintained(from time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.maintenance = append(d.maintenance, span{from, time.Now()})
}

// recovered ends the excuses of unsettles.
func (d *docket) recovered() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.excuses {
		if e.to.IsZero() && e.cause&(newHistory|timeStood) != 0 {
			e.to = time.Now()
		}
	}
}

// decide judges the occasions that ended before a moment, and returns the breaches without an excuse. The
// invariants of strict have no excuses.
func (d *docket) decide(before time.Time, strict []invariant) (breaches []occasion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.tallies == nil {
		d.tallies = map[invariant]tally{}
	}
	d.waiting = slices.DeleteFunc(d.waiting, func(o occasion) bool {
		if !o.to.Before(before) {
			return false
		}
		t := d.tallies[o.of]
		switch {
		case slices.Contains(strict, o.of) || !slices.ContainsFunc(d.excuses, func(e *excuse) bool { return e.covers(&o) }):
			if t.judged++; slices.ContainsFunc(d.maintenance, o.overlaps) {
				t.inMaintenance++
			}
			if o.breach != "" {
				breaches = append(breaches, o)
			}
		case o.breach != "":
			t.excusedBreaches++
			fallthrough
		default:
			t.excused++
		}
		d.tallies[o.of] = t
		return true
	})
	return breaches
}

// unproven returns those of the invariants that were never judged during maintenance.
func (d *docket) unproven(of ...invariant) []invariant {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(of), func(i invariant) bool { return d.tallies[i].inMaintenance > 0 })
}

func (d *docket) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	text := fmt.Sprintf("%-20s %8s %15s %8s %10s", "occasions of", "judged", "in maintenance", "excused", "(breaches)")
	for _, of := range slices.Sorted(maps.Keys(d.tallies)) {
		t := d.tallies[of]
		text += fmt.Sprintf("\n%-20s %8d %15d %8d %10d", of, t.judged, t.inMaintenance, t.excused, t.excusedBreaches)
	}
	return text
}

// decide reports the breaches that ended before a moment, and have no excuse.
func (r *run) decide(before time.Time) {
	for _, o := range r.docket.decide(before, r.broken) {
		r.violate(o.of, "from %s to %s: %s", o.from.Format("15:04:05.000"), o.to.Format("15:04:05.000"), o.breach)
	}
}

// longPause is the time without an answer of the leader after which clients count as cut off. It is less than
// client_timeout, because a client's silence began with its last heartbeat, and ends only when it has connected again.
const longPause = clientTimeout / 2

// watchLeader excuses the periods in which the leader of a store does not answer. It asks with a client that no
// fault disturbs, and so it also notices when the machine does not run this process. Locks work in a
// suspended cluster and beside a full store.
func (r *run) watchLeader(store string) {
	c := r.connect(r.fleet)
	r.cast.actors.Go(func() {
		for n, answered := 0, time.Now(); sleep(r.cast.ctx, beats(1)); n++ {
			ctx, cancel := context.WithTimeout(r.cast.ctx, r.patience)
			lock, err := c.Lock(ctx, store, fmt.Sprint("probe-", n), client.Lease(time.Second))
			if err == nil {
				if pause := time.Since(answered); pause > longPause {
					r.note("the leader of %s has not answered for %v", store, pause.Round(time.Millisecond))
					r.count("long pauses")
					r.docket.excuse(cutOff, "", answered)()
				}
				answered = time.Now()
				_ = lock.Return(ctx) // it ends with its lease
			}
			cancel()
		}
	})
}

// An excuse covers only its cause, its period and its client.
func TestExcusesAreExact(t *testing.T) {
	at := func(from, to int64) span { return span{time.Unix(from, 0), time.Unix(to, 0)} }
	frozen := excuse{span: at(10, 20), cause: cutOff, who: "worker-1.1"}
	for name, c := range map[string]struct {
		excuse   excuse
		occasion occasion
		excused  bool
	}{
		"its client":        {frozen, occasion{span: at(5, 11), unless: unhealthy, who: []string{"worker-2.1", "worker-1.1"}}, true},
		"its role":          {frozen, occasion{span: at(19, 30), unless: unhealthy, who: []string{"worker-"}}, true},
		"another life":      {frozen, occasion{span: at(5, 30), unless: unhealthy, who: []string{"worker-1.10", "worker-1"}}, false},
		"before":            {frozen, occasion{span: at(5, 9), unless: unhealthy, who: []string{"worker-"}}, false},
		"after":             {frozen, occasion{span: at(21, 22), unless: unhealthy, who: []string{"worker-"}}, false},
		"another cause":     {frozen, occasion{span: at(5, 30), unless: timeStood, who: []string{"worker-"}}, false},
		"all, and no end":   {excuse{span: span{from: time.Unix(10, 0)}, cause: newHistory}, occasion{span: at(40, 50), unless: unhealthy}, true},
		"before, of no end": {excuse{span: span{from: time.Unix(10, 0)}, cause: newHistory}, occasion{span: at(4, 5), unless: unhealthy}, false},
	} {
		c.occasion.of, c.occasion.breach = staysWithHolder, "broken"
		d := docket{excuses: []*excuse{&c.excuse}, maintenance: []span{at(0, 100)}}
		d.record(c.occasion)
		breaches, unproven := d.decide(time.Now(), nil), d.unproven(staysWithHolder)
		if (len(breaches) == 0) != c.excused || (len(unproven) == 1) != c.excused {
			t.Errorf("%s: %d breaches, and %v are unproven; want excused = %v", name, len(breaches), unproven, c.excused)
		}
	}
}
