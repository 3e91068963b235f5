package sim

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/internal/lostquorum"
)

// If a majority of the cluster has forgotten something, the cluster begins its next epoch:
// all seats get new replicas, and these load what the most advanced of the old ones had.
// The servers do that by themselves (cold start) if the durability mode allows the loss,
// and else an operator forces it. Package repairplan makes the decisions, at one moment.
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

// coldStart begins the next epoch without an operator. It checks that no loss comes of that which the durability mode forbids.
func (w *world) coldStart() {
	for _, n := range w.nodes {
		founder := !n.late || n.replicaID != n.seat
		switch {
		case !n.up && !n.fenced:
			w.judge.Failf("epoch %d: the servers form the cluster again while node %d is down with its data", w.epoch, n.id)
		case n.fenced && founder && !n.allowed && w.setup.mode != clustertest.Memory:
			w.judge.Failf("epoch %d: the servers form the cluster again, although node %d has lost what it had to keep", w.epoch, n.id)
		}
	}
	w.seen.hit(ColdStart)
	if w.resizing {
		w.seen.hit(ColdStartResizing)
	}
	w.formAgain(nil)
}

// forcePatience is how long the operator waits for a cluster without a leader.
const forcePatience = 3 * second

// oversee is the operator, who forces a quorum if the cluster needs one.
func (w *world) oversee() {
	w.after(second/2+w.draw(second), w.oversee)
	for _, n := range w.nodes {
		if n.up && n.member().Stranded {
			n.runReturn(&repairplan.Return{Seat: n.seat, Stranded: true}) // its own server does that
		}
	}
	members, silent := w.members(nil)
	gone := !slices.ContainsFunc(silent, func(n *node) bool { return n.up })
	o := repairplan.Assess(w.cluster(), members)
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
		w.formAgain(silent)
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

// formAgain is the shell of the repair that begins the next epoch, without the missing nodes.
func (w *world) formAgain(missing []*node) {
	there := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return slices.Contains(missing, n) })
	w.checkDead(there, "the cluster is formed again")
	f := &repairplan.Forming{Cluster: w.cluster(), Newest: true}
	for _, n := range missing {
		f.Missing = append(f.Missing, n.seat)
	}
	var source *node
	for w.judge.Err() == nil {
		switch a := f.Next(); a.Kind {
		case repairplan.EndReplicas:
			f.Members = w.endReplicas(a.Seats)
			if w.fault(0.2) { // the server that does this fails
				w.seen.hit(EpochInterrupted)
				return
			}
		case repairplan.SetAside:
			f.SetAside = append(f.SetAside, a.Entry) // no log is damaged
		case repairplan.AskFinal:
			f.Finals = []repairplan.State{}
		case repairplan.SaveState:
			source = w.home(a.Seat)
			f.Saved = append(f.Saved, repairplan.Found{Seat: a.Seat})
		case repairplan.BeginEpoch:
			w.beginEpoch(source, there, missing)
			return
		default:
			w.judge.Failf("epoch %d: the repair says %s %s", w.epoch, a.Kind, a.Why)
		}
	}
}

// endReplicas ends the replicas in some seats, and returns what their servers say then.
func (w *world) endReplicas(seats []uint64) repairplan.Members {
	members := repairplan.Members{}
	for _, n := range w.nodes {
		if !slices.Contains(seats, n.seat) {
			continue
		}
		n.giveUp()
		m := n.member()
		if w.opts.Mutant == LeastSource && m.Last > 0 {
			m.Term, m.Last = -m.Term, -m.Last
		}
		members[n.seat] = m
	}
	return members
}

// beginEpoch begins the next epoch with the log of source, which may be nil.
func (w *world) beginEpoch(source *node, there, missing []*node) {
	w.note(0, "epoch", uint64(w.epoch)+1, uint64(len(there)), 0)
	w.checkSource(source, there)
	switch {
	case w.judge.Err() != nil:
	case source != nil:
		w.inherit(source)
		stay(source, there)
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

// checkSource checks that no replica runs any more, and that the source has every committed entry that any of the nodes has.
func (w *world) checkSource(source *node, nodes []*node) {
	has := uint64(0)
	if source != nil {
		has = w.agreed(source)
	}
	for _, n := range nodes {
		if n.up {
			w.judge.Failf("epoch %d begins while replica %d still runs", w.epoch+1, n.replicaID)
		}
		if other := w.agreed(n); other > has {
			w.judge.Failf("epoch %d begins with the committed entries up to %d; replica %d has them up to %d", w.epoch+1, has, n.replicaID, other)
		}
	}
}
