package cluster

import (
	"context"
	"time"
)

// Propose gives p to the replica when it is its turn (see admission). It blocks until
// then, bounded by ctx. An error means that nothing happened and Done will not run.
//
// If p is alone, Propose runs the group's turn before it returns. That turn may write
// inline, and runs the callbacks of every proposal that it completes. So the caller
// must not hold a lock that these callbacks need, and ctx does not bound this part.
func (g *Group) Propose(ctx context.Context, p Proposal) error { return g.propose(ctx, p, true) }

// ProposeAside is Propose that never runs a turn. So its caller does not hang with the disk.
func (g *Group) ProposeAside(ctx context.Context, p Proposal) error { return g.propose(ctx, p, false) }

func (g *Group) propose(ctx context.Context, p Proposal, inline bool) error {
	n := p.size()
	g.mu.Lock()
	if g.stopped() {
		g.mu.Unlock()
		return ErrStopped
	}
	if g.mu.admission.free(n) {
		g.accept(p)
		lone := inline && g.mu.count == 1 && n <= inlineBytes
		g.mu.Unlock()
		if lone {
			g.runInline(false)
		} else {
			g.signal() // and leave the turn to the loop, so that simultaneous proposals share a write
		}
		return nil
	}
	w := g.mu.admission.wait(p)
	g.mu.Unlock()
	var err error
	select {
	case <-w.let:
		return nil
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-g.done:
		err = ErrStopped
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.admission.leave(w) {
		return nil // it was admitted just now
	}
	g.admit() // a smaller proposal behind it may fit
	return err
}

// accept puts a proposal into the inbox. The caller has locked the inbox, as for
// admit.
func (g *Group) accept(p Proposal) {
	p.admitted, p.room = true, p.size()
	g.mu.admission.enter(p.room)
	g.mu.bytes += p.room
	g.mu.count++
	g.timings.Proposals.Add(1)
	g.mu.proposals = append(g.mu.proposals, p)
}

// admit accepts the waiting proposals whose turn it is.
func (g *Group) admit() {
	for !g.stopped() {
		w := g.mu.admission.next()
		if w == nil {
			return
		}
		g.accept(w.proposal)
		g.signal()
		close(w.let)
	}
}

// release frees the room of proposals that are about to be answered, once for each.
func (g *Group) release(proposals []Proposal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range proposals {
		p := &proposals[i]
		if !p.admitted {
			continue
		}
		p.admitted = false
		g.mu.bytes -= p.room
		g.mu.count--
		if pause := g.mu.admission.done(p.room); pause > 0 {
			time.AfterFunc(pause, g.resume)
		}
	}
	g.admit()
}

// resume ends a pause for large proposals.
func (g *Group) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.admission.resume()
	g.admit()
}
