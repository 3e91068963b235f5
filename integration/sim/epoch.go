package sim

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/internal/lostquorum"
)

// If a majority of the cluster has forgotten something, the cluster begins its next epoch:
// all seats get new replicas, and these load what the most advanced of the old ones had.
// The servers do that by themselves (cold start) if the durability mode allows the loss,
// and else an operator forces it. Package lostquorum makes the decisions, at one moment.
// But the attempt may end when the old replicas have ended, and another server must begin again.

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
	w := n.w
	members, _ := w.members(n)
	if o := lostquorum.Assess(w.cluster(), members); o.Dead && len(o.Silent) == 0 && o.Allowed && o.First == n.seat {
		w.seen.hit(ColdStart)
		if w.resizing {
			w.seen.hit(ColdStartResizing)
		}
		w.beginEpoch(nil)
	}
}

// leaveStranded ends the replica of this node if it is stranded, and if the cluster can have no
// leader without such replicas.
func (n *node) leaveStranded() {
	w := n.w
	if members, _ := w.members(n); members[n.seat].Stranded && lostquorum.OnlyStranded(w.cluster(), members) {
		w.checkDead(w.nodes, "a stranded replica ends")
		w.seen.hit(StrandedEnded)
		n.giveUp()
	}
}

// forcePatience is how long the operator waits for a cluster without a leader.
const forcePatience = 3 * second

// oversee is the operator, who forces a quorum if the cluster needs one.
func (w *world) oversee() {
	w.after(second/2+w.draw(second), w.oversee)
	for _, n := range w.nodes {
		n.leaveStranded() // its own server does that
	}
	members, silent := w.members(nil)
	gone := !slices.ContainsFunc(silent, func(n *node) bool { return n.up })
	o := lostquorum.Assess(w.cluster(), members)
	itself := o.Dead && o.Allowed && len(silent) == 0 // perdure status says so
	if itself || lostquorum.Electable(members) || w.resizing && len(silent) > 0 || !gone || 2*len(members) <= len(w.nodes) {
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
		w.beginEpoch(silent)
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

// beginEpoch begins the next epoch without the missing nodes.
func (w *world) beginEpoch(missing []*node) {
	there := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return slices.Contains(missing, n) })
	if w.checkDead(there, "the cluster is formed again"); w.judge.Err() != nil {
		return
	}
	members := map[uint64]lostquorum.Member{}
	for _, n := range there {
		n.giveUp()
		members[n.seat] = n.member()
	}
	if w.fault(0.2) { // the server that does this fails
		w.seen.hit(EpochInterrupted)
		return
	}
	sources := lostquorum.Assess(w.cluster(), members).Sources
	if w.opts.Mutant == LeastSource {
		slices.Reverse(sources)
	}
	w.note(0, "epoch", uint64(w.epoch)+1, uint64(len(there)), uint64(len(sources)))
	switch {
	case len(sources) > 0:
		w.checkSource(sources)
		w.inherit(w.home(sources[0].Seat))
		stay(w.home(sources[0].Seat), there)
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
		n.fenced, n.joining, n.allowed, n.late = false, false, false, slices.Contains(missing, n)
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
func stay(source *node, there []*node) {
	if !source.leaving {
		return
	}
	source.leaving = false
	for _, n := range there {
		if n != source && !n.leaving {
			n.leaving = true
			return
		}
	}
}

// checkDead checks that none of the nodes can win an election among them. It judges by the rules of Raft, and
// not by package lostquorum. It also counts the nodes that have their data and do not answer.
func (w *world) checkDead(nodes []*node, what string) {
	for _, n := range nodes {
		if !n.up {
			continue
		}
		s, mine := n.replica.Status(n.now()), n.member()
		halves := s.Halves
		if !s.Joint {
			halves = [][]uint64{mine.Voters}
		}
		refuses := func(voters []uint64) bool {
			votes := 0
			for _, o := range nodes {
				m := o.member()
				if !o.fenced && slices.Contains(voters, o.replicaID) && cmp.Or(cmp.Compare(mine.Term, m.Term), cmp.Compare(mine.Last, m.Last)) >= 0 {
					votes++
				}
			}
			return 2*votes <= len(voters)
		}
		if slices.Contains(halves[0], n.replicaID) && !slices.ContainsFunc(halves, refuses) {
			w.judge.Failf("epoch %d: %s, although the voters %v can elect replica %d", w.epoch, what, halves, n.replicaID)
		}
	}
}

// checkSource checks that the first source has every entry that was committed and that any
// of the others has.
func (w *world) checkSource(sources []lostquorum.Member) {
	has := w.agreed(w.home(sources[0].Seat))
	for _, m := range sources[1:] {
		if other := w.agreed(w.home(m.Seat)); other > has {
			w.judge.Failf("epoch %d begins with the log of replica %d, which has the committed entries up to %d; replica %d has them up to %d",
				w.epoch+1, sources[0].Replica, has, m.Replica, other)
		}
	}
}
