package cluster

import (
	"math"
	"slices"
)

// A gate changes with two entries, as in joint consensus: first {old, new}, and when the leader has
// applied that, {new}. So a log with only the new set proves that every later leader obeys that set.
// And a majority of the old set knows that the gate is about to leave it. An open gate has the empty
// set, so closing and a change to async take these two steps, too.
//
// The leader takes the first step only when a majority of the new set is close behind it.
//
// In a switch from site E to site W, the gate {W} becomes {W, E}. Then the votes move to W, and then
// the gate becomes {E}. So each commit needs both sites at all times.
//
// Only a release takes one step, and needs no standby. The realm counts releases, and each gate has
// the count that its leader knew. A leader that knows a greater one stops obeying the gate at once,
// and then logs an open gate with that count. So each release opens the gate once. The leader confirms
// the entries that have waited only when a majority has stored that gate. So the logs of a site show
// whether it may have confirmed more than its standbys have.

// Gating is what a view of the realm says about the gate of a group.
type Gating struct {
	Revision uint64   // of the view
	Seats    []uint64 // of the standby site; none unless the group must wait for it
	Releases uint64
	// Beginning says that the realm has not recorded yet that the group's era has begun. Until then
	// a promotion may begin it again, so the gate must stay open.
	Beginning bool
}

// SetGate says which gate the group shall have. Every replica needs that, because a new leader may
// have to release the gate before it can commit anything. Without it, the group keeps its gate.
func (r *Replica) SetGate(want Gating) {
	if want.Revision >= r.gate.want.Revision {
		want.Seats = slices.Sorted(slices.Values(want.Seats))
		r.gate.want = want
	}
}

// SetGate is [Replica.SetGate]. Repeating the call costs little.
func (g *Group) SetGate(want Gating) {
	was := g.gating.Swap(&want)
	if was == nil || was.Revision != want.Revision || was.Releases != want.Releases || was.Beginning != want.Beginning || !slices.Equal(was.Seats, want.Seats) {
		g.Go(func(Now) { g.replica.SetGate(want) })
	}
}

// changeGate proposes the next gate, if there is one. If Raft refuses it for now, a later turn tries again.
func (r *Replica) changeGate(now Now) {
	g := &r.gate
	if !r.led || !g.active && len(g.want.Seats) == 0 {
		return
	}
	next := Gate{Releases: max(g.want.Releases, g.newest.Releases), Revision: max(g.want.Revision, g.newest.Revision)}
	if !g.released() {
		if next.Sets = r.nextSets(now); next.Sets == nil {
			return
		}
	}
	r.wake()
	if r.rn.Propose(next.entry()) == nil {
		if g.released() {
			g.opens = math.MaxUint64
		}
		g.newest, g.active, g.counts, g.moved = next, true, min(g.counts, r.applied), now.Mono
		g.unapplied++
	}
}

// nextSets returns the sets of the next gate, or nil if the gate stays for now.
func (r *Replica) nextSets(now Now) [][]uint64 {
	g := &r.gate
	want, sets := g.want.Seats, g.newest.Sets
	switch {
	case g.newest.is(want), g.unapplied > 0, g.held, g.want.Beginning:
		return nil
	case g.reseats:
		return nil // that change may give votes to the set that would stay
	case g.want.Revision < max(1, g.newest.Revision, r.revision, r.members.revision):
		return nil // this leader's view is out of date
	case len(sets) == 2:
		if slices.Equal(sets[0], want) || slices.Equal(sets[1], want) {
			if r.someVote(want) {
				return nil // the votes move first
			}
			return [][]uint64{want}
		}
		for _, set := range slices.Backward(sets) { // the definition has changed again
			if !r.someVote(set) {
				return [][]uint64{set}
			}
		}
		return nil
	case r.someVote(want) && (!r.resizes || overlap(want, r.target)):
		return nil // the switch has not begun
	case !r.near(want, now):
		return nil
	case len(sets) == 0:
		return [][]uint64{nil, want}
	}
	return [][]uint64{sets[0], want}
}

// someVote reports whether one of some seats has a vote.
func (r *Replica) someVote(seats []uint64) bool {
	return slices.ContainsFunc(seats, func(seat uint64) bool { return r.votesNow(r.occupant(seat)) })
}

func overlap(a, b []uint64) bool {
	return slices.ContainsFunc(a, func(id uint64) bool { return slices.Contains(b, id) })
}

// gateLetsVote reports whether the votes may move to the seats that shall have them. A closed gate
// must keep a set elsewhere, or one site would commit alone.
func (r *Replica) gateLetsVote() bool {
	gate := r.members.gate
	return r.gate.unapplied == 0 && (gate.Open() ||
		slices.ContainsFunc(gate.Sets, func(set []uint64) bool { return len(set) > 0 && !overlap(set, r.target) }))
}
