package sim

import (
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// patience is how long a cluster without faults may take until it is idle.
const patience = 40 * second

// finish ends all faults. Then it waits until all messages are delivered and all
// replicas are equal.
func (w *world) finish() {
	w.note(0, "heal", 0, 0, 0)
	w.healed = true
	w.suspends = false
	w.setup.credit, w.setup.creditBytes, w.setup.think = 300, 256<<10, min(w.setup.think, 2*ms)
	clear(w.cuts)
	clear(w.holes)
	for _, n := range w.everyone() {
		n.slowUntil, n.doom = 0, notDoomed // frozen nodes continue soon
		if !n.up && !n.fenced {
			n.start()
		}
	}
	w.work.enter(healing)
	w.makeLame()
	for _, n := range w.everyone() {
		if n.up {
			n.read()
		}
	}
	w.settle("everything healed")
	w.rouse()
	if w.judge.Err() == nil {
		w.checkFully()
		w.work.enter(finished)
	}
}

// settle waits until everything is idle. since describes the last event.
func (w *world) settle(since string) {
	began, why := w.now, ""
	for w.now < began+patience && w.judge.Err() == nil {
		w.pass(20 * ms)
		w.step++
		w.work.act()
		w.check()
		if why = w.unrest(); why == "" {
			break
		}
		if w.now > began+second/2 {
			w.work.enter(lagging)
		}
	}
	if why != "" {
		w.judge.Failf("liveness: %s, %.1f s after %s", why, float64(w.now-began)/1e9, since)
	}
}

// makeLame leaves one replica with a permanent fault. The others must work without it.
func (w *world) makeLame() {
	for _, n := range w.nodes {
		if n.fenced || len(w.nodes) < 3 {
			return
		}
	}
	if !w.seated() || w.saved != nil { // a replica without a vote is one fault already
		return
	}
	if w.opts.Faults == NoFaults || w.chance(0.6) {
		return
	}
	w.seen.hit(LameNode)
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	o := w.other(n)
	const ever = 1 << 40
	w.lame = []*node{n}
	switch w.rng.IntN(4) {
	case 0:
		n.doom = atAdvanced // the node is not started again
		w.note(n.id, "lame: down", 0, 0, 0)
	case 1:
		w.cutLink(n, o, ever*1000)
		w.lame = append(w.lame, o) // this replica may be the one that falls behind
		w.note(n.id, "lame: mute", o.id, 0, 0)
	case 2:
		w.cutLink(o, n, ever*1000)
		w.lame = append(w.lame, o)
		w.note(n.id, "lame: deaf", o.id, 0, 0)
	default:
		n.slow, n.slowUntil = 60*ms, w.now+ever*1000
		w.note(n.id, "lame: slow", 0, 0, 0)
	}
}

// relieve creates subscribers for durables that have none.
func (w *world) relieve() {
	n := w.leaderOf()
	if n == nil {
		return
	}
	n.svc.Durables(0, func(d store.Durable) bool {
		for _, s := range w.subscribers {
			if s.durable == d.ID() && !s.over {
				return true
			}
		}
		w.addSubscriber(d.ID(), d.Kind() == kindStandard)
		return true
	})
}

// unrest describes what is not idle yet.
func (w *world) unrest() string {
	leaders := 0
	var first *node
	for _, n := range w.nodes {
		if n.fenced && !slices.Contains(w.lame, n) {
			return fmt.Sprintf("the server of replica %d has no new replica", n.id)
		}
		if n.leaving {
			return fmt.Sprintf("node %d has not left the group", n.id)
		}
		if !n.up {
			continue
		}
		s := n.replica.Status(n.now())
		if s.Role == "leader" {
			leaders++
		}
		if slices.Contains(w.lame, n) {
			continue
		}
		switch {
		case n.waiting > 0:
			return fmt.Sprintf("replica %d has not confirmed a read", n.id)
		case first == nil:
			first = n
		case n.svc.Applied() != first.svc.Applied():
			return fmt.Sprintf("replica %d applied %d and replica %d %d", n.id, n.svc.Applied(), first.id, first.svc.Applied())
		case n.svc.Hash() != first.svc.Hash():
			return fmt.Sprintf("replicas %d and %d differ at %d", n.id, first.id, n.svc.Applied())
		case s.Commit != s.Applied:
			return fmt.Sprintf("replica %d applied %d of %d", n.id, s.Applied, s.Commit)
		}
	}
	if why := w.readersAtRest(first); why != "" {
		return why
	}
	if leaders == 1 && !w.seated() {
		return "a replica has no vote yet, or the configuration is joint"
	}
	if leaders != 1 {
		return fmt.Sprintf("%d leaders", leaders)
	}
	if w.saved != nil {
		return "the state with which the epoch begins is not loaded"
	}
	if w.judge.Machine.Suspended {
		return "the cluster is suspended"
	}
	at := w.leaderOf()
	if at == nil {
		return "nobody leads"
	}
	return w.work.unrest(at)
}

var _ cluster.Machine[store.Result] = (*machine)(nil)
