package cluster

import (
	"slices"
	"time"
)

// largeBytes is the size from which a proposal is large. The replica has one large
// proposal at a time, and less than twice largeBytes of smaller ones. So a small message
// waits for little that came before it, and followers and disks still always have work.
const largeBytes = 2 << 20

// After a large proposal there may be a pause in which only smaller ones are let in.
// Otherwise a publisher that sends one small message after the other would find the
// next large proposal before each of its messages. The pause lasts for a part of the
// time that the large proposal took, and at most maxPause. If no smaller proposal came
// in between, there is no pause.
const (
	pausePart = 8
	maxPause  = 50 * time.Millisecond
)

// admission decides which proposal the replica gets next. Raft keeps the order of the
// proposals, so a small proposal can overtake a large one only here.
//
// Waiting proposals take turns by bytes: each lets later ones pass until those have had
// as many bytes as it has itself, times the number of proposals that wait. So nobody
// waits for ever. A publisher waits until its proposal is let in before it makes the
// next, so its own proposals never overtake each other.
//
// It has no lock and no clock of its own.
type admission struct {
	now     func() int64       // monotonic, ns; called for large proposals only
	waiting []*waitingProposal // by due, and by arrival where that is equal
	passed  int                // bytes that were let in since the start
	load    int                // bytes let in and not done; a large proposal counts largeBytes
	began   int64              // when the last large proposal was let in
	company bool               // smaller ones were let in since
	pause   bool               // large ones are not let in
}

// waitingProposal is a proposal that waits for its turn. let is closed when it was let in.
type waitingProposal struct {
	proposal Proposal
	due      int // proposals with a smaller due go first
	let      chan struct{}
}

// fits reports whether the replica takes n more bytes now. If it has nothing to do, and
// there is no pause, it takes any number.
func (a *admission) fits(n int) bool {
	return a.load+min(n, largeBytes) < 2*largeBytes && (n < largeBytes || !a.pause)
}

// due returns the place in the order of a proposal of n bytes that arrives now.
func (a *admission) due(n int) int { return a.passed + n*(len(a.waiting)+1) }

// free reports whether a proposal of n bytes that arrives now need not wait.
func (a *admission) free(n int) bool {
	return a.fits(n) && (len(a.waiting) == 0 || a.due(n) < a.waiting[0].due)
}

// wait puts p among the waiting proposals.
func (a *admission) wait(p Proposal) *waitingProposal {
	w := &waitingProposal{p, a.due(p.size()), make(chan struct{})}
	at, _ := slices.BinarySearchFunc(a.waiting, w.due+1, func(o *waitingProposal, due int) int { return o.due - due })
	a.waiting = slices.Insert(a.waiting, at, w)
	return w
}

// next removes the proposal whose turn it is, and returns it. It returns nil if none
// waits, or if there is no room for that one: a smaller one behind it must not keep a
// large one out.
func (a *admission) next() *waitingProposal {
	if len(a.waiting) == 0 || !a.fits(a.waiting[0].proposal.size()) {
		return nil
	}
	w := a.waiting[0]
	a.waiting = slices.Delete(a.waiting, 0, 1)
	return w
}

// leave removes w, and reports whether it was still waiting.
func (a *admission) leave(w *waitingProposal) bool {
	at := slices.Index(a.waiting, w)
	if at >= 0 {
		a.waiting = slices.Delete(a.waiting, at, at+1)
	}
	return at >= 0
}

// enter notes that n bytes were let in.
func (a *admission) enter(n int) {
	a.passed += n
	a.load += min(n, largeBytes)
	if a.company = n < largeBytes; !a.company {
		a.began = a.now()
	}
}

// done notes that n bytes are done. If it returns a time above 0, a pause begins, and
// the caller ends it with resume after that time.
func (a *admission) done(n int) time.Duration {
	a.load -= min(n, largeBytes)
	if n < largeBytes || !a.company {
		return 0
	}
	d := min(time.Duration(a.now()-a.began)/pausePart, maxPause)
	a.pause = d > 0
	return d
}

// resume ends a pause.
func (a *admission) resume() { a.pause = false }
