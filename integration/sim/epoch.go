package sim

import (
	"slices"

	"github.com/perdure/perdure/cluster/clustertest"
)

// If a majority of the cluster has forgotten something, the cluster begins its next epoch:
// all seats get new replicas, and these load what the most advanced of the old ones had.
// The servers do that by themselves (cold start) if the durability mode allows the loss,
// and else an operator forces it. The decisions are those of server/repair/formagain.go and
// server/repair/forcequorum.go. They are made at one moment. But the attempt may end when the old
// replicas have ended, and another server must begin again.

// amnesia makes most servers forget their data at the same time. Another one may be away
// for longer.
func (w *world) amnesia() {
	if w.seats > 200 || w.healed {
		return
	}
	w.seen.hit(MajorityLost)
	w.note(0, "amnesia", 0, 0, 0)
	most := len(w.nodes)/2 + 1
	if w.chance(0.2) {
		most = len(w.nodes)
	}
	wipes := w.setup.mode == clustertest.Sync || w.chance(0.2)
	for i, at := range w.rng.Perm(len(w.nodes)) {
		switch n := w.nodes[at]; {
		case !n.up:
		case i >= most:
			if w.chance(0.3) && w.setup.mode != clustertest.Memory {
				n.end("is away", n.mem.Stop)
				n.restartWithin(20 * second)
			}
		case wipes:
			n.wipe()
		default:
			n.fail(true)
		}
	}
}

// formAgain begins the next epoch if this node, which has lost its replica, finds that
// necessary and may do so without an operator.
func (n *node) formAgain() {
	members, silent := n.w.members(n)
	if o := n.w.foresee(members); o.dead && len(silent) == 0 && o.allowed && o.first == n.seat {
		n.w.seen.hit(ColdStart)
		n.w.beginEpoch(members, nil)
	}
}

// forcePatience is how long the operator waits for a cluster without a leader.
const forcePatience = 3 * second

// oversee is the operator, who forces a quorum if the cluster needs one.
func (w *world) oversee() {
	w.after(second/2+w.draw(second), w.oversee)
	members, silent := w.members(nil)
	for _, m := range members {
		if m.stranded && w.onlyStranded(members) {
			w.seen.hit(StrandedEnded)
			m.giveUp() // as its own server does
			return
		}
	}
	gone := !slices.ContainsFunc(silent, func(n *node) bool { return n.up })
	o := w.foresee(members)
	itself := o.dead && o.allowed && len(silent) == 0 // perdure status says so
	if itself || electable(members) || w.resizing && len(silent) > 0 || !gone || 2*len(members) <= len(w.nodes) {
		w.leaderless = 0
		return
	}
	if w.leaderless == 0 {
		w.leaderless = w.now
	}
	if w.now-w.leaderless >= forcePatience {
		w.seen.hit(QuorumForced)
		if len(silent) > 0 {
			w.seen.hit(ForcedWithout)
		}
		if w.resizing {
			w.seen.hit(ForcedResizing)
		}
		w.beginEpoch(members, silent)
	}
}

// giveUp ends a replica for good. Its log stays.
func (n *node) giveUp() {
	if n.up {
		n.end("gives up", func() *clustertest.MemLog {
			n.mem.Flush()
			return n.mem
		})
		n.fenced, n.allowed = true, true
		n.askToReturn()
	}
}

// beginEpoch begins the next epoch with the members that are there.
func (w *world) beginEpoch(there []member, missing []*node) {
	if intact(there) {
		w.judge.Failf("epoch %d: the cluster is formed again, although a majority has its data", w.epoch+1)
		return
	}
	for i, m := range there {
		m.giveUp()
		there[i] = m.member()
	}
	if w.fault(0.2) { // the server that does this fails
		w.seen.hit(EpochInterrupted)
		return
	}
	sources := w.foresee(there).sources
	if w.opts.Mutant == LeastSource {
		slices.Reverse(sources)
	}
	w.note(0, "epoch", uint64(w.epoch)+1, uint64(len(there)), uint64(len(sources)))
	switch {
	case len(sources) > 0:
		w.checkSource(sources)
		w.inherit(sources[0].node)
		stay(sources[0].node, there)
	case w.saved == nil:
		w.seen.hit(BeganEmpty)
		w.past, w.heirs, w.next = nil, nil, nil
	default: // the state that was not loaded yet is on a disk
		w.seen.hit(BeganAgain)
	}
	if w.judge.Err() != nil {
		return
	}
	w.epoch++
	w.leaderless, w.resizing = 0, false
	w.nodes = slices.DeleteFunc(w.nodes, func(n *node) bool {
		n.left = n.leaving
		return n.left
	})
	for _, n := range w.nodes {
		n.sit()
		n.fenced, n.joining = false, false
		n.asked++ // its last request was for a replica of the old epoch
	}
	w.found()
	w.target = w.founders
	w.revision++
	w.readersInNextEpoch()
	for _, s := range w.subscribers {
		s.follow(w.heir(s.durable))
	}
	w.tellAgain()
	for _, n := range w.nodes {
		life := n.life
		late := w.draw(200 * ms) // until its server knows of the new epoch
		if slices.Contains(missing, n) {
			n.fenced = true // it returns as an empty learner
			late = w.draw(5 * second)
		}
		w.after(late, func() {
			switch {
			case n.up || n.life != life:
			case n.fenced:
				n.askToReturn()
			default:
				n.start()
			}
		})
	}
	w.begin()
}

// stay keeps a node that was to leave. The operator has applied a definition in which another
// one leaves instead, so the number of nodes is the same.
func stay(source *node, there []member) {
	if !source.leaving {
		return
	}
	source.leaving = false
	for _, m := range there {
		if m.node != source && !m.leaving {
			m.leaving = true
			return
		}
	}
}

// checkSource checks that the first source has every entry that was committed and that any
// of the others has.
func (w *world) checkSource(sources []member) {
	has := w.agreed(sources[0].node)
	for _, m := range sources[1:] {
		if other := w.agreed(m.node); other > has {
			w.judge.Failf("epoch %d begins with the log of replica %d, which has the committed entries up to %d; replica %d has them up to %d",
				w.epoch+1, sources[0].replica, has, m.replica, other)
		}
	}
}
