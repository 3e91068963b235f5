package sim

import (
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// resize changes which nodes the group shall have: five instead of three, three instead of
// five, or another one in place of one. It waits for an earlier change.
func (w *world) resize() {
	if len(w.nodes) < 3 || w.resizing || !w.seated() || len(w.all) > 40 || w.leaderOf() == nil && w.chance(0.9) {
		return
	}
	enter, leave := 1, 1
	what := Moved
	switch {
	case w.chance(0.3): // as when the durability changes
		enter, leave = len(w.nodes), len(w.nodes)
	case w.chance(0.5):
	case len(w.nodes) == 3:
		enter, leave, what = 2, 0, Grown
	default:
		enter, leave, what = 0, 2, Shrunk
	}
	for range leave {
		stay := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.leaving })
		stay[w.rng.IntN(len(stay))].leaving = true
	}
	for range enter {
		n := newNode(w)
		n.mem = clustertest.NewMemLog(w.setup.mode, n.seat, w.founders)
		n.fenced, n.late = true, true // it has nothing, and asks for its first replica
		w.nodes = append(w.nodes, n)
		n.askToReturn()
	}
	w.target = nil
	w.revision++
	for _, n := range w.nodes {
		if !n.leaving {
			w.target = append(w.target, n.seat)
		}
	}
	w.resizing = true
	w.seen.hit(what)
	w.note(0, "resize", uint64(enter), uint64(leave), uint64(len(w.all)))
	revision, target := w.revision, w.target
	for _, n := range w.nodes { // servers learn of a new definition one after the other
		late := 200 * ms
		if w.chance(0.2) {
			late = 20 * second // it has no connection with a core server
		}
		n.after(w.draw(late), func() { n.call(func(cluster.Now) { n.tell(revision, target) }) })
	}
}

// tell tells the replica which seats its group shall have.
func (n *node) tell(revision uint64, seats []uint64) {
	n.replica.SetSeats(revision, seats, n.w.readerSeats()...)
	n.told = max(n.told, revision)
}

// endResize is the shell of the repair at the leader, whose group was told its seats.
func (w *world) endResize() {
	l := w.leaderOf()
	if !w.resizing || l == nil || l.told != w.revision {
		return
	}
	r := &repairplan.Resize{Cluster: w.cluster(), Told: l.told, Leads: true}
	r.Cluster.Resizing = w.revision
	for {
		switch r.Next().Kind {
		case repairplan.ReadStatus:
			r.Status, r.Fits, r.Voters = new(l.replica.Status(l.now())), l.replica.Fits(), l.replica.Voters()
		case repairplan.AskMembers:
			r.Members, _ = w.members(l)
		case repairplan.RecordResize:
			w.resizing = false
			w.retire()
			return
		default:
			return
		}
	}
}

// retire ends the nodes that the group shall not have any more. It checks that no other one counts on them.
func (w *world) retire() {
	for _, n := range w.nodes {
		if n.leaving || !n.up {
			continue
		}
		s := n.replica.Status(n.now())
		if slices.ContainsFunc(n.seatsOf(s), func(seat cluster.Seat) bool { return w.home(seat.ID).leaving }) {
			w.judge.Failf("the services that leave end, and replica %d still has the seats %+v", n.replicaID, s.Seats)
		}
	}
	for _, n := range slices.Clone(w.nodes) {
		if !n.leaving {
			continue
		}
		n.left = true
		if n.up {
			n.end("leaves", func() *clustertest.MemLog { return n.mem.Crash(clustertest.Crash{Wipe: true}) })
		}
		n.leaving, n.fenced = false, false
		w.nodes = slices.DeleteFunc(w.nodes, func(o *node) bool { return o == n })
	}
}
