package sim

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// These checks hold in the workload Queues, for streams and for takes:
//
//   - No message passes a free one of a higher level, or an earlier free one of its own level. kinds_order.go and maySuspect have the exceptions.
//   - No condemned message is handed out.
//   - The count of a delivery is at least the number of earlier leaders that have handed out the message, and issued no Idle afterwards.
//   - A purge spares no free message.
//   - The leader removes no message that it knows to be held, or whose lease runs, or whose holder has always returned in time.

// handOut names a message that a leader has handed out.
type handOut struct {
	durable uint64
	id      message.ID
}

// forGood counts as more hand-outs than can end. The message is never free again under that dispatcher.
const forGood = 1 << 20

// ended notes that a hand-out has ended.
func (a *account) ended(at tenure) {
	if a.outs[at]--; a.outs[at] <= 0 {
		delete(a.outs, at)
	}
}

func (a *account) handedIn(term uint64, id message.ID) {
	if !slices.Contains(a.terms[id], term) {
		a.terms[id] = append(a.terms[id], term)
	}
}

// idle forgets the hand-outs of a term. The log has counted those that a program has begun, and the others were given back unseen.
func (a *account) idle(term uint64) {
	if a == nil {
		return
	}
	for id, terms := range a.terms { // the order does not matter
		a.terms[id] = slices.DeleteFunc(terms, func(t uint64) bool { return t == term })
	}
}

// current reports whether the ledger has exactly the state of a node.
func (k *kinds) current(n *node) bool { return k.w.judge.AppliedBy(n.replicaID) == k.w.judge.Last() }

// free reports whether a pending message is certainly due, and has no holder that its leader knows.
func (k *kinds) free(a *account, at tenure) bool {
	id, most := at.id, a.rules.MaxDeliveries
	return a.outs[at] == 0 && a.leases[id] == 0 && a.condemned[id] == nil && a.waits[id] == 0 &&
		(most == 0 || a.pending[id] < most) && !k.messages[place{a.store, id}].early && !k.trimming(a, at.term)
}

// checkHandOut checks a delivery at the moment at which its leader decides it. at has no id.
func (k *kinds) checkHandOut(n *node, durable uint64, at tenure, d *service.Delivery) {
	w, a := k.w, k.durables[durable]
	if !w.queues {
		return
	}
	eachID(d, func(id message.ID) {
		at.id = id
		k.handOuts[handOut{durable, id}]++
		if a.outs[at]++; !k.current(n) {
			return
		}
		if _, pending := a.pending[id]; !pending || a.condemned[id] != nil {
			w.judge.Failf("durable %d hands out message %v, which is gone or condemned: %+v", durable, id, a.condemned[id])
			return
		}
		if a.ranks > 0 {
			k.checkLevel(a, at, k.passable(n, durable, at.term), n.svc.Suspects(durable))
		}
		var count int
		if i := slices.IndexFunc(d.Counts, func(c service.Count) bool { return c.ID == id }); i >= 0 {
			count = int(d.Counts[i].Ended + d.Counts[i].Possible)
		}
		earlier := slices.DeleteFunc(slices.Clone(a.terms[id]), func(term uint64) bool { return term == w.terms+at.term })
		if count < len(earlier) {
			w.judge.Failf("durable %d hands out message %v with the count %d; the terms of its deliveries are %v", durable, id, count, earlier)
		}
		if v, _ := n.svc.Durable(durable); v.Limit() == 0 {
			return // a holder of an earlier leader has given it back, so this delivery may use the count of that one
		}
		a.handedIn(w.terms+at.term, id)
		if last := len(w.log) - 1; last >= 0 { // an epoch that begins with this entry must count the delivery, too
			w.log[last].handed = append(w.log[last].handed, handOut{durable, id})
		}
	})
}

// checkLevel checks that a message is the first free one of the highest level. It may pass the ids up to passable,
// and as many possible suspects as its leader has.
func (k *kinds) checkLevel(a *account, at tenure, passable message.ID, suspects uint64) {
	id, level := at.id, a.levels[at.id]
	var passed message.ID
	var doubtful []message.ID
	for at.id = range a.pending { // the order does not matter
		switch other := a.levels[at.id]; {
		case other == level && at.id >= id || other < level && at.id > id || !k.free(a, at):
		case other < level:
			k.w.seen.hit(LevelOvertook)
		case at.id <= passable:
		case k.maySuspect(a, at.id):
			doubtful = append(doubtful, at.id)
		default:
			passed = max(passed, at.id)
		}
	}
	if uint64(len(doubtful)) > suspects {
		passed = max(passed, slices.Max(doubtful))
	}
	if passed != 0 {
		k.w.judge.Failf("durable %d hands out message %v of level %d before the free message %v of level %d", a.rules.Durable, id, level, passed, a.levels[passed])
	}
}

// maySuspect reports whether a message may wait for a trial, so that other clients pass it. That needs two lost
// deliveries, and rules by which a failure takes the message out of the way.
func (k *kinds) maySuspect(a *account, id message.ID) bool {
	return k.handOuts[handOut{a.rules.Durable, id}] >= 2 &&
		slices.ContainsFunc(a.revisions, func(r *statepb.Rules) bool { return r.MaxDeliveries > 0 || len(r.Backoff) > 0 })
}

// spares reports whether a Purge leaves a message.
func spares(c *statepb.Purge, id message.ID) bool { return among(c.Spared, id) >= 0 }

// checkSpared checks a purge that a leader has just issued.
func (k *kinds) checkSpared(n *node, c *statepb.Purge) {
	a := k.durables[c.Durable]
	d, _ := n.svc.Durable(c.Durable)
	failed, _ := n.svc.Failed(c.Durable)
	for _, id := range a.ids() {
		if !k.current(n) || !spares(c, id) {
			continue
		}
		if _, condemned := d.Condemned().Find(id); d.Rules().GetDeadLetter() != 0 && (condemned || failed > 0) { // it may wait as a letter
			continue
		}
		if k.w.seen.hit(PurgeSpared); k.free(a, tenure{n.leads, a.rewinds, id}) {
			k.w.judge.Failf("a purge of durable %d spares message %v, which nobody holds", c.Durable, id)
		}
	}
}

// checkUnheld checks a message that the present entry removes, although it must not have a holder.
func (k *kinds) checkUnheld(a *account, id message.ID, what string) {
	w, term := k.w, k.calendar.entry.raft
	if w.again {
		return
	}
	k.checkPromise(a, id, term, what)
	at := tenure{term, a.rewinds, id}
	if h := a.holders[at]; h.by != nil && a.outs[at] < forGood/2 && h.entry >= k.resumed && (h.until == 0 || w.now < h.until) {
		w.judge.Failf("durable %d %s message %v, which subscription %d holds", a.rules.Durable, what, id, h.by.sub.ID)
	}
	if !k.judges(a) {
		return
	}
	k.checkTimes()
	if c := k.custodyOf(a, id); c == nil || c.disputed {
		return
	}
	for _, h := range k.holders {
		g := h.grips[id]
		if h.durable == a.rules.Durable && g != nil && g.begun && g.settled == nil && h.open.epoch == w.epoch && h.open.rewinds == a.rewinds {
			w.judge.Failf("durable %d %s message %v, whose holder %x has always returned in time", a.rules.Durable, what, id, h.id)
		}
	}
}

// buryHeld plants the bug ExpireHeld: the leader also makes letters of the expired messages that subscribers hold.
func (n *node) buryHeld(f *service.Failures) {
	d, _ := n.svc.Durable(f.Durable)
	id, _, ok := d.Condemned().Of(int(store.Expired)).NextRun(0)
	if ok && d.Letters(store.Expired) && !slices.ContainsFunc(f.Messages, func(m service.Failure) bool { return m.ID == id }) {
		b, _ := n.svc.Batch(d.Store(), id)
		f.To, f.Messages = letterStore, append(f.Messages, service.Failure{ID: id, Why: store.Expired, Letter: true, Batch: b})
	}
}
