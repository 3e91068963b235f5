package sim

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// break_ causes faults.
func (w *world) break_() {
	s := &w.setup
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if l := w.leaderOf(); l != nil && w.chance(0.3) {
		n = l
	}
	switch {
	case w.fault(s.crash):
		n.crash(false)
	case w.fault(s.power):
		n.crash(true)
	case w.fault(s.wipe) && n.up && w.mayForget():
		n.wipe()
	case w.fault(s.crash + s.isolate):
		w.breakReader()
	case w.fault(s.resize):
		w.resize()
	case w.fault(s.amnesia):
		w.amnesia()
	case w.fault(s.stop):
		n.stop()
	case w.fault(s.doom):
		n.doom = doom(1 + w.rng.IntN(int(dooms)-1))
	case w.fault(s.crashAll):
		w.crashAll()
	case w.fault(s.partition):
		w.partition()
	case w.fault(s.oneWay):
		w.cutLink(n, w.nodes[w.rng.IntN(len(w.nodes))], w.draw(second))
	case w.fault(s.isolate):
		w.isolate(n)
	case w.fault(s.slowDisk):
		n.slow, n.slowUntil = w.draw(30*ms)+1, w.now+w.draw(2*second)
	case w.fault(s.stallDisk):
		n.slow, n.slowUntil = second, w.now+w.draw(second)
	case w.fault(s.freeze):
		n.frozenUntil = max(n.frozenUntil, w.now+w.draw(second))
	case w.fault(s.clock):
		n.skew += (w.draw(2*s.skew+1) - s.skew) * [...]int64{1, 1, 360, 30_000_000}[w.rng.IntN(4)]
		w.seen.hit(ClockJumped)
	case w.fault(s.frozenClock):
		n.frozen = n.now().Wall
	case w.fault(s.transfer):
		w.transfer(n)
	case w.fault(s.peerDown):
		w.reset(n)
	case w.fault(s.hour):
		w.passHour()
	case w.fault(s.oneFlow) && w.chance(0.5):
		w.mute(n, w.draw(2*second))
	case w.fault(s.oneFlow):
		w.deafen(n, w.draw(2*second))
	}
	if n.up && w.fault(s.checkpoint) {
		if w.chance(0.5) {
			n.checkpoints = true // at the end of an advance, as the replica itself does it
		} else {
			n.call(func(now cluster.Now) { n.checkpoint(now) })
		}
	}
}

// doom is a moment at which a process may be made to end.
type doom int

const (
	notDoomed doom = iota
	atCheckpoint
	atAdvanced  // before the effects are carried out
	atMessages  // after the messages were sent, before the writes
	atWrite     // between two writes
	atSnapshot  // while a snapshot is being received
	atInstalled // after a snapshot was given to the log
	dooms
)

// meets ends the process if the node is doomed to end at this moment. It reports
// whether it did.
func (n *node) meets(d doom) bool {
	if n.up && n.doom == d {
		n.doom = notDoomed
		n.w.seen.hit(Doomed)
		n.crash(n.w.chance(0.3))
	}
	return !n.up
}

// dieUnheard ends a leader whose next entries reach no other node. Its clients hear from it a little longer.
func (n *node) dieUnheard() {
	w := n.w
	if !n.mayCrash(false) {
		return
	}
	w.seen.hit(LapseUnrecorded)
	d := w.draw(60 * ms)
	for _, o := range w.everyone() {
		w.cutLink(n, o, d+10*ms)
	}
	n.after(d, func() { n.crash(false) })
}

// checkpoint makes a checkpoint, unless a snapshot is being installed.
func (n *node) checkpoint(now cluster.Now) {
	if n.receive == 0 {
		if err := n.replica.Checkpoint(now); err != nil {
			n.failed(err)
		}
	}
}

// mayCrash reports whether a node may end in this way. A majority must remember.
func (n *node) mayCrash(power bool) bool {
	if !n.up {
		return false
	}
	mode := n.w.setup.mode
	return mode == clustertest.Sync || mode == clustertest.Async && !power || n.w.mayForget()
}

// mayForget reports whether one more node may lose its data.
func (w *world) mayForget() bool {
	lost := 0
	for _, n := range w.nodes {
		if n.fenced || n.joining {
			lost++
		}
	}
	return lost < (len(w.nodes)-1)/2 && w.seated()
}

// crash ends a process, or its machine, and starts it again later.
func (n *node) crash(power bool) {
	if n.mayCrash(power) {
		n.fail(power)
	}
}

// fail is crash, whether or not the others remember.
func (n *node) fail(power bool) {
	w := n.w
	if n.mem.Queued() > 0 {
		w.seen.hit(QueuedLost)
	}
	what := "crash"
	if power {
		what = "power loss"
	}
	n.end(what, func() *clustertest.MemLog {
		keep := 0
		if unsynced := n.mem.Unsynced(); unsynced > 0 {
			keep = w.rng.IntN(unsynced + 1)
			if power && keep < unsynced {
				w.seen.hit(UnsyncedLost)
			}
		}
		return n.mem.Crash(clustertest.Crash{Power: power, Keep: keep})
	})
	n.assertFence(power)
	n.restart()
}

// wipe ends a process and empties its disk.
func (n *node) wipe() {
	n.end("wipe", func() *clustertest.MemLog { return n.mem.Crash(clustertest.Crash{Wipe: true}) })
	n.allowed = false
}

// assertFence checks that exactly the replicas that may have lost data are fenced.
func (n *node) assertFence(power bool) {
	mode := n.w.setup.mode
	if n.w.opts.Mutant == RejoinOld {
		return
	}
	if want := mode == clustertest.Memory || mode == clustertest.Async && power; n.fenced != want {
		n.w.judge.Failf("replica %d after the end of its process in mode %v (power loss %v): fenced is %v", n.id, mode, power, n.fenced)
	}
}

// stop ends a process gracefully.
func (n *node) stop() {
	if !n.mayCrash(false) {
		return
	}
	n.replica.Stop()
	n.end("stop", n.mem.Stop)
	n.assertFence(false)
	n.restart()
}

func (n *node) restart() { n.restartWithin(700 * ms) }

func (n *node) restartWithin(d int64) {
	w := n.w
	if slices.Contains(w.lame, n) {
		return
	}
	life := n.life
	w.after(w.draw(d), func() {
		if !n.up && n.life == life && !n.fenced && !n.left {
			n.start()
		}
	})
}

// crashAll ends all processes within a short time.
func (w *world) crashAll() {
	if w.setup.mode == clustertest.Memory {
		return
	}
	power := w.setup.mode == clustertest.Sync && w.chance(0.5)
	for _, n := range w.nodes {
		n.crash(power)
	}
	w.seen.hit(AllCrashed)
}

func (w *world) cutLink(a, b *node, d int64) {
	if a != b {
		w.cuts[[2]uint64{a.id, b.id}] = w.now + d
		w.note(a.id, "cut", b.id, uint64(d), 0)
	}
}

// mute blocks the connections that a node has dialled. The node receives messages and
// answers keepalives, but its own messages do not arrive.
func (w *world) mute(n *node, d int64) {
	for _, o := range w.nodes {
		w.hole(n, o, d)
	}
}

// deafen blocks the connections that other nodes have dialled to a node.
func (w *world) deafen(n *node, d int64) {
	for _, o := range w.nodes {
		w.hole(o, n, d)
	}
}

func (w *world) hole(a, b *node, d int64) {
	if a != b {
		w.holes[[2]uint64{a.id, b.id}] = w.now + d
		w.note(a.id, "black hole", b.id, uint64(d), 0)
		w.seen.hit(FlowCut)
	}
}

// partition splits the nodes into two parts.
func (w *world) partition() {
	side, d := w.rng.Uint64(), w.draw(2*second)
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if side>>a.id&1 != side>>b.id&1 {
				w.cutLink(a, b, d)
			}
		}
	}
}

// isolate separates one node from the others, possibly until it needs a snapshot.
func (w *world) isolate(n *node) {
	if n.up && n.leads != 0 {
		w.seen.hit(LeaderIsolated)
	}
	d := w.draw(2 * second)
	for _, o := range w.everyone() {
		w.cutLink(n, o, d)
		w.cutLink(o, n, d)
	}
}

func (w *world) transfer(n *node) {
	if l := w.leaderOf(); l != nil && l != n {
		w.seen.hit(Transferred)
		l.call(func(cluster.Now) { l.replica.Transfer(n.replicaID) })
	}
}

// reset breaks the connections of a node, although its process continues.
func (w *world) reset(n *node) {
	for _, o := range w.everyone() {
		if o != n && o.up {
			o.post(func(in *inbox) { in.down = append(in.down, n.id) })
		}
	}
}

// passHour lets an hour pass at once, as if all machines had slept.
func (w *world) passHour() {
	w.note(0, "an hour", 0, 0, 0)
	w.seen.hit(HourPassed)
	const hour = 3700 * second
	for i := range w.events {
		w.events[i].at += hour
	}
	for _, cuts := range []map[[2]uint64]int64{w.cuts, w.holes} {
		for k, until := range cuts {
			if until > w.now {
				cuts[k] = until + hour
			}
		}
	}
	for _, c := range w.conns { // frames keep their order
		c.up, c.down = c.up+hour, c.down+hour
	}
	for _, n := range w.everyone() {
		n.frozenUntil += hour
	}
	w.now += hour
}
