package service

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

const (
	// advanceGap is the least time between two Advances, in nanoseconds.
	advanceGap = 20e6
	// advanceGapBehind replaces it while the machine is behind, so that expiry keeps up with publishers. Only one Advance
	// is under way at a time, so other commands still come between them.
	advanceGapBehind = 2e6
	// advanceAtLeast is how often there is one while something waits for its time. A server that starts does
	// not know how much time has passed with a leader since the last entry, so that time is lost.
	advanceAtLeast = 30e9
	// The leader logs the time after 1/advanceShare of a wait, but at most every advanceOften.
	advanceShare = 64
	advanceOften = 1e9
)

// advancing is the leader's part in expiring messages and durables: it proposes an Advance
// when the state machine says that something is due. The state machine decides what. Times
// are in Now.Mono.
type advancing struct {
	due    int64               // when to propose the next one; 0 if nothing is due
	last   int64               // when the last one was issued
	sent   bool                // it is not applied yet
	entry  uint64              // the last entry that was applied
	seen   int64               // when that was noticed
	keys   map[uint64]struct{} // durables whose keys were used since the last one; see Use
	unused []uint64            // durables that lost their last subscriber, which matters for their time to live
}

// look finds out when something is due.
func (s *Core) look(now cluster.Now) {
	a := &s.advancing
	if applied := s.Machine.Applied(); applied != a.entry {
		a.entry, a.seen = applied, now.Mono
	}
	a.due = 0
	if wait, ok := s.Machine.Due(); ok && !a.sent {
		wait = min(wait, max(wait/advanceShare, advanceOften))
		gap := int64(advanceGap)
		if s.Machine.Behind() {
			gap = advanceGapBehind
		}
		a.due = max(1, a.last+gap, a.seen+min(wait, advanceAtLeast))
	}
}

// advance appends an Advance if it is due.
func (s *Core) advance(dst [][]byte, now cluster.Now) [][]byte {
	a := &s.advancing
	if a.sent || len(a.unused) == 0 && (a.due == 0 || now.Mono < a.due) {
		return dst
	}
	used := a.unused
	for _, id := range sorted(s.durables) {
		t := s.durables[id]
		if (len(t.subs)+len(t.standbys)+len(t.taking.takes)+t.d.Leases() > 0 || t.taking.used) && s.expires(id) {
			used = append(used, id)
		}
		t.taking.used = false
	}
	used = s.usedKeys(used)
	slices.Sort(used)
	a.sent, a.last, a.due, a.unused = true, now.Mono, 0, nil
	s.issued.Push(issued{upkeep: true, advance: true})
	return append(dst, store.AppendAdvance(nil, slices.Compact(used)))
}

// expires reports whether a durable is deleted when it was unused for some time.
func (s *Core) expires(durable uint64) bool {
	d, ok := s.Machine.Durable(durable)
	return ok && d.Dynamic() && d.Rules().GetDurableTtl() > 0
}

// tellDispatchers tells the dispatchers what has waited for its time, and what their durables no longer want.
func (s *Core) tellDispatchers(ripe, lost []store.Lost) {
	for _, l := range ripe {
		if t := s.durables[l.Durable]; t != nil {
			t.d.Ripe(l.First, l.Last)
			s.markReady(t)
		}
	}
	for _, l := range lost {
		if t := s.durables[l.Durable]; t != nil {
			t.d.Gone(l.First, l.Last)
			s.markReady(t)
		}
	}
}
