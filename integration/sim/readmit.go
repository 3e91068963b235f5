package sim

import (
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// askToReturn repairs a node that has lost its replica, until it has a new one.
func (n *node) askToReturn() {
	n.asked++
	n.owed = n.w.judge.Last()
	n.runReturn(&repairplan.Return{Seat: n.seat, Lost: true})
}

// runReturn is the shell of the repair.
func (n *node) runReturn(r *repairplan.Return) {
	w := n.w
	r.Cluster = w.cluster()
	for {
		switch a := r.Next(); a.Kind {
		case repairplan.AskForReplica:
			n.askForReplica(r)
			return
		case repairplan.AskMembers:
			members, _ := w.members(n)
			r.Rounds = append(r.Rounds, members)
		case repairplan.AskRetired:
			r.Retired = new(false) // no request comes late
		case repairplan.EndReplica:
			w.checkDead(w.nodes, "a stranded replica ends")
			w.seen.hit(StrandedEnded)
			n.giveUp()
			return
		case repairplan.FormAgain:
			w.coldStart()
			return
		default:
			return
		}
	}
}

// askForReplica asks the leader. Without an answer, the repair continues, and then begins again.
func (n *node) askForReplica(r *repairplan.Return) {
	w := n.w
	ask, life := n.asked, n.life
	pending := func() bool { return n.fenced && n.life == life && n.asked == ask }
	w.after(w.draw(400*ms), func() {
		if l := w.leaderOf(); pending() && !slices.Contains(w.lame, n) && l != nil && !w.cut(n.id, l.id) {
			l.call(func(cluster.Now) {
				admit := l.replica.Readmit
				if n.reader {
					revision := w.revision
					admit = func(seat uint64, done func(uint64, error)) { l.replica.AdmitReader(seat, revision, done) }
				}
				admit(n.seat, func(id uint64, err error) {
					if err != nil || w.fault(w.setup.lose) {
						return
					}
					w.after(w.setup.delay+w.draw(w.setup.jitter+1), func() {
						if pending() {
							n.takeSeat(id)
						}
					})
				})
			})
		}
	})
	w.after(second+w.draw(second), func() {
		if pending() {
			r.Refused = true
			n.runReturn(r)
		}
		if pending() {
			n.askToReturn()
		}
	})
}

// takeSeat starts a new, empty replica on the node.
func (n *node) takeSeat(id uint64) {
	w := n.w
	w.seen.hit(SeatTaken)
	if n.replicaID != n.seat {
		w.seen.hit(SeatTakenAgain)
	}
	w.note(n.id, "takes seat", id, 0, 0)
	if w.opts.Mutant == ReuseReplica {
		id = n.replicaID
	}
	n.replicaID, n.fenced, n.joining = id, false, true
	n.mem = clustertest.NewMemLog(w.setup.mode, id, w.founders)
	n.start()
	if n.reader {
		w.seen.hit(ReaderJoined)
	} else {
		w.strike(n)
	}
}

// nodeOf returns the node to which this one sends messages for a replica, or nil. The
// replica need not run there, or not any more.
func (n *node) nodeOf(replica uint64) *node {
	for _, s := range n.replica.Seats() {
		if s.Replica == replica || s.Learner == replica {
			return n.w.home(s.ID)
		}
	}
	if home := n.w.homes[replica]; home != 0 { // a sender that this node does not know yet
		return n.w.node(home)
	}
	return nil
}

// seated reports whether all running replicas agree on the configuration, it is not
// joint, and each of them has a vote. While that is so, any minority may forget.
func (w *world) seated() bool {
	for _, n := range w.nodes {
		if n.leaving {
			return false
		}
	}
	return w.settled()
}

// settled is seated without regard to nodes that the group shall not have any more.
func (w *world) settled() bool {
	members := 0
	for _, n := range w.nodes {
		if !n.leaving {
			members++
		}
	}
	for _, n := range w.nodes {
		if n.leaving {
			continue
		}
		if slices.Contains(w.lame, n) {
			continue
		}
		if !n.up {
			if n.joining {
				return false
			}
			continue
		}
		s := n.replica.Status(n.now())
		seats := n.seatsOf(s)
		if s.Joint || len(seats) != members {
			return false
		}
		votes := false
		for _, seat := range seats {
			at := w.home(seat.ID)
			if at.leaving || at.left || seat.Learner != 0 || seat.Replica != at.replicaID && !at.fenced {
				return false
			}
			votes = votes || seat.Replica == n.replicaID
		}
		if !votes {
			return false
		}
		n.joining = false
	}
	return true
}

// checkVotes checks that a new replica with a vote has every entry that was committed when
// its server asked for it. Otherwise the group would count on a member that cannot help
// when the next one forgets.
func (w *world) checkVotes() {
	for _, n := range w.nodes {
		if !n.up || !n.joining {
			continue
		}
		last, _ := n.log.LastIndex() // a MemLog returns no error here
		for _, o := range w.nodes {
			if o.up && last < n.owed && slices.ContainsFunc(o.replica.Seats(), func(s cluster.Seat) bool { return s.Replica == n.replicaID }) {
				w.judge.Failf("replica %d has a vote and ends with entry %d; %d was committed when it was asked for", n.replicaID, last, n.owed)
			}
		}
	}
}

// strike makes the leader forget as soon as a new replica has its vote. That is when it
// shows whether the new one has everything.
func (w *world) strike(n *node) {
	life := n.life
	n.after(2*ms, func() {
		switch l := w.leaderOf(); {
		case w.healed || n.life != life:
		case !w.seated():
			w.strike(n)
		case l != nil && l != n && w.chance(0.5):
			l.crash(true)
		}
	})
}
