package sim

import (
	"fmt"
	"slices"
)

// beatEvery is how often servers send each other keepalives, several times in an
// election timeout, as in package peer.
const beatEvery = 20 * ms

// sign has the last signs of life of another server, by the clock of this process.
type sign struct {
	heard int64 // when a clock came from it
	echo  int64 // when the last clock that it echoed had left this server
}

func (s sign) bothWays() int64 { return min(s.heard, s.echo) }

// sign returns what this process knows of another server.
func (n *node) sign(of uint64) *sign {
	for uint64(len(n.signs)) < of {
		n.signs = append(n.signs, sign{})
	}
	return &n.signs[of-1]
}

func (n *node) scheduleBeat() {
	n.after(beatEvery, func() {
		for _, o := range n.w.everyone() {
			if o != n {
				n.beat(o)
			}
		}
		n.scheduleBeat()
	})
}

// beat sends a keepalive to another node, which answers on the same connection.
func (n *node) beat(o *node) {
	sent, life := n.now().Mono, n.life
	n.w.carry(n, n, o, func() {
		o.sign(n.id).heard = o.now().Mono
		n.w.carry(n, o, n, func() {
			if n.life != life {
				return
			}
			s := n.sign(o.id)
			s.echo = max(s.echo, sent)
			if n.w.opts.Mutant == EchoHears {
				s.heard = n.now().Mono
			}
		})
	})
}

// carry carries a keepalive in the same way as messages, on the connection that one of
// the two nodes has dialled.
func (w *world) carry(dialled, from, to *node, arrive func()) {
	cut := func() bool { return w.cutOn(dialled.id, from.id, to.id) }
	if cut() || w.fault(w.setup.lose) {
		return
	}
	w.after(w.setup.delay+w.draw(w.setup.jitter+1), func() {
		if to.up && !cut() {
			to.alive(arrive)()
		}
	})
}

// watch tells quiet replicas which servers are silent, as the host's ticker does.
func (n *node) watch() {
	if !n.replica.Quiet() {
		return
	}
	now := n.now()
	s := n.replica.Status(now)
	for _, o := range n.w.everyone() {
		at, patience := n.sign(o.id).heard, electionTicks*int64(n.w.setup.tick)
		if s.Leader == n.replicaID {
			at = n.sign(o.id).bothWays()
		} else {
			patience += patience / 2
		}
		if o != n && (s.Leader == n.replicaID || s.Leader == o.replicaID) && now.Mono-at >= patience {
			n.post(func(in *inbox) { in.silent = append(in.silent, o.id) })
		}
	}
}

// hear tells a quiet replica which servers were heard, and which are down.
func (n *node) hear(in *inbox) {
	now := n.now()
	if n.replica.Quiet() {
		for _, o := range n.w.everyone() {
			n.replica.Hear(o.replicaID, n.sign(o.id).bothWays())
		}
		if n.w.opts.Mutant == DeafQuiet {
			return
		}
	}
	for _, d := range in.down {
		*n.sign(d) = sign{}
		n.replica.PeerDown(now, n.w.node(d).replicaID)
	}
	for _, d := range in.silent {
		n.replica.Silent(now, n.w.node(d).replicaID)
	}
}

// noteQuiet counts replicas that go quiet.
func (n *node) noteQuiet() {
	if quiet := n.replica.Quiet(); quiet != n.quiet {
		n.quiet = quiet
		if !quiet {
			n.w.note(n.id, "wakes", 0, 0, 0)
			return
		}
		n.w.note(n.id, "quiet", n.leads, 0, 0)
		if n.leads != 0 {
			n.w.seen.hit(WentQuiet)
		}
		if n.reader {
			n.w.seen.hit(ReaderQuiet)
		}
	}
}

// quietPatience is how long an idle group may take to go quiet. Before that, its state
// must be in checkpoints, and a checksum must have been compared.
const quietPatience = 20 * second

// rouse lets the group go quiet, causes a fault, and publishes again. The group must
// wake, whatever the fault was.
func (w *world) rouse() {
	if len(w.lame) > 0 || w.judge.Err() != nil || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.fenced }) {
		return
	}
	began := w.now
	for w.judge.Err() == nil && w.restless() != "" {
		w.pass(20 * ms)
		w.step++
		w.check()
		if w.now > began+quietPatience {
			w.judge.Failf("the group is not quiet %.1f s after everything was at rest: %s", float64(w.now-began)/1e9, w.restless())
			return
		}
	}
	if l := w.leaderOf(); l != nil && len(w.nodes) > 1 && w.opts.Faults != NoFaults {
		w.breakQuiet(l, w.other(l))
	}
	w.pass(w.draw(second))
	w.work.enter(rousing)
	w.settle("a quiet group was roused")
}

// restless describes which replicas are not quiet.
func (w *world) restless() string {
	for _, n := range w.everyone() {
		if !n.up || !n.replica.Quiet() {
			return fmt.Sprintf("replica %d is awake", n.id)
		}
	}
	return ""
}

// breakQuiet causes a fault at the leader l of a quiet group, and perhaps at another
// node o.
func (w *world) breakQuiet(l, o *node) {
	w.seen.hit(QuietBroken)
	const ever = 1 << 50
	switch w.rng.IntN(9) {
	case 0:
		l.crash(false)
	case 5: // permanently
		if len(w.nodes) > 2 {
			w.lame = append(w.lame, l)
			l.crash(false)
		}
	case 1:
		l.frozenUntil = w.now + second + w.draw(second)
		w.note(l.id, "freeze", 0, 0, 0)
	case 2: // of three nodes; both still reach the third
		w.cutLink(l, o, ever)
		w.cutLink(o, l, ever)
		w.lame = append(w.lame, l, o)
	case 3:
		w.cutLink(l, o, second)
		w.cutLink(o, l, second)
	case 4:
		o.crash(false)
	case 6: // its own messages do not arrive, but it answers others
		w.lame = append(w.lame, l)
		w.mute(l, ever)
	case 7: // no messages reach it, but its own are answered
		w.lame = append(w.lame, l)
		w.deafen(l, ever)
	default:
		w.reset(l)
	}
}
