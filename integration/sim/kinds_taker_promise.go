package sim

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// These checks hold for taken messages, across all leaders:
//
//   - A taker gets only leases that the log has, and the log gives a message one lease at a time.
//   - Until the lease may have ended, or its taker gives the message back, no other client gets the message. No
//     delivery of it fails, and its settlements succeed.
//   - A take keeps the order of keys, and gets no message that a subscriber holds.
//   - A subscriber that gets a message after its lease keeps it at the next leader.

const kindLease = 13

// moment is a time of the simulator, with the time of the cluster then.
type moment struct{ now, time int64 }

func (w *world) moment() moment { return moment{w.now, w.time} }

// promise is a lease as its taker knows it.
type promise struct {
	lease         uint64
	time          int64
	since         moment // when the take was sent, or the last extension that has succeeded
	epoch         uint16
	term, rewinds uint64
	given         bool // back
	forgotten     bool // the taker settles nothing
}

// leasing is the part of an account that concerns takers.
type leasing struct {
	leases   map[message.ID]uint64   // by the log
	promises map[message.ID]*promise // the last ones that takers got
	recorded map[uint64]bool         // all leases that the log ever had
}

// promiseOf returns the promise for a message, or nil if none holds now.
func (k *kinds) promiseOf(a *account, id message.ID) *promise {
	w, p := k.w, a.promises[id]
	if _, pending := a.pending[id]; !pending || p == nil || p.given || p.rewinds != a.rewinds || w.again {
		return nil
	}
	passed := w.now - p.since.now
	if w.ledAfter(p.term) { // that leader has read the rest of the lease by the cluster's time, which may jump
		passed += w.time - p.since.time
	}
	if passed >= p.time {
		return nil
	}
	return p
}

// ledAfter reports whether a later term has had a leader.
func (w *world) ledAfter(term uint64) bool {
	for later := range w.reigns { // the order does not matter
		if later > term {
			return true
		}
	}
	return false
}

// checkPromise checks that a leader of a term may do something that ends the lease of a message.
func (k *kinds) checkPromise(a *account, id message.ID, term uint64, what string) {
	if p := k.promiseOf(a, id); p != nil && term >= p.term {
		k.w.judge.Failf("durable %d %s message %v %d ms into lease %x of %d ms", a.rules.Durable, what, id, (k.w.now-p.since.now)/ms, p.lease, p.time/ms)
	}
}

// promised records that a taker has got a message.
func (k *kinds) promised(durable uint64, id message.ID, p *promise) {
	a := k.durables[durable]
	if p.epoch != k.w.epoch {
		return
	}
	if !a.recorded[p.lease] {
		k.w.judge.Failf("durable %d hands out message %v under lease %x, which the log lacks", durable, id, p.lease)
	}
	if a.leases[id] == p.lease || a.promises[id] == nil { // else the answer is late
		a.promises[id] = p
	}
}

// checkLeased checks a message of the answer to a take, while the leader applies the lease.
func (k *kinds) checkLeased(durable uint64, l *line, id message.ID) {
	w, a := k.w, k.durables[durable]
	if _, pending := a.pending[id]; !pending || l.epoch != w.epoch || !k.current(l.node) {
		return
	}
	k.checkPromise(a, id, l.term, "leases")
	if h := a.holders[tenure{l.term, l.rewinds, id}]; h.by != nil && h.entry >= k.resumed && (h.until == 0 || w.now < h.until) {
		w.judge.Failf("durable %d leases message %v, which subscription %d holds", durable, id, h.by.sub.ID)
	}
	key := k.messages[place{a.store, id}].Key
	for _, other := range a.ids() {
		if a.rules.KeyOrder && key != "" && other < id && k.messages[place{a.store, other}].Key == key {
			w.judge.Failf("durable %d leases message %v out of order, before %v", durable, id, other)
		}
	}
}

// received records what a call asks of a leader.
func (k *kinds) received(durable uint64, l *line, c *service.Call) {
	a := k.durables[durable]
	for i := range c.Receipts {
		switch r := &c.Receipts[i]; r.Verb {
		case verbAck:
			a.acked[r.First], a.outs[tenure{l.term, l.rewinds, r.First}] = true, forGood
		case verbReject:
			a.rejected[r.First], a.outs[tenure{l.term, l.rewinds, r.First}] = true, forGood
		case verbExtend:
			if k.w.opts.Mutant == LoseExtension {
				c.Receipts = nil
			}
		}
	}
}

// checkResult checks the result of a settlement at the client.
func (k *kinds) checkResult(durable uint64, r *receipt, refusals []byte) {
	p, holds := r.of, k.promiseOf(k.durables[durable], r.First) == r.of
	switch {
	case refusals != nil && holds:
		k.w.judge.Failf("durable %d refuses %v of message %v, whose lease %x runs", durable, r.Verb, r.First, p.lease)
	case refusals == nil && r.Verb == verbExtend && r.since.now > p.since.now:
		p.since = r.since
	}
}

// learnLease applies a Lease.
func (k *kinds) learnLease(c []byte) {
	le := binary.LittleEndian
	a := k.durables[le.Uint64(c[1:])]
	for run := range slices.Chunk(c[17:], 32) {
		lease := le.Uint64(run[16:])
		if a.recorded[lease] = true; le.Uint64(c[9:]) != a.rewinds {
			continue
		}
		for _, id := range k.jobsIn(message.ID(le.Uint64(run)), message.ID(le.Uint64(run[8:]))) {
			had := a.leases[id]
			if _, pending := a.pending[id]; !pending || lease == 0 {
				delete(a.leases, id)
				a.ended(tenure{k.calendar.entry.raft, a.rewinds, id})
				continue
			}
			if had != 0 && had != lease && lease != store.Rejected {
				k.w.judge.Failf("%s: message %v gets lease %x, and still has %x", store.Command(c), id, lease, had)
			}
			if a.leases[id] = lease; a.custodies[id] != nil { // otherwise a custody begins after the lease
				a.custodies[id].exempt = true
			}
			a.rejected[id] = a.rejected[id] || k.w.again && lease == store.Rejected // the new epoch inherits the rejection
			delete(a.unseen, id)
		}
	}
}

// sharedWithHolder reports whether a durable has a holder to which the checks of custody apply.
func (k *kinds) sharedWithHolder(durable uint64) bool {
	return k.judges(k.durables[durable]) && slices.ContainsFunc(k.holders, func(h *holder) bool { return h.durable == durable })
}

// lapses reports whether a command ends a lease that its taker has not given back, and whose messages a holder may get.
func (k *kinds) lapses(c []byte) bool {
	le := binary.LittleEndian
	if c[0] != kindLease || !k.sharedWithHolder(le.Uint64(c[1:])) {
		return false
	}
	for run := range slices.Chunk(c[17:], 32) {
		a, id := k.durables[le.Uint64(c[1:])], message.ID(le.Uint64(run))
		if p := a.promises[id]; le.Uint64(run[16:]) == 0 && p != nil && p.lease == a.leases[id] && !p.given {
			return true
		}
	}
	return false
}

// checkUnleased checks a message that a holder names to the leader to which it returns.
func (h *holder) checkUnleased(s *shift, id message.ID) {
	k, a := h.k, h.k.durables[h.durable]
	if c := k.custodyOf(a, id); k.judges(a) && s.sub.Resumes && s.epoch == k.w.epoch && c != nil && !c.disputed && a.leases[id] != 0 {
		k.w.judge.Failf("holder %x returns in time with message %v of durable %d, which the log still has in lease %x", h.id, id, h.durable, a.leases[id])
	}
}

// checkLapse checks a failed delivery that the ledger has just counted.
func (k *kinds) checkLapse(a *account, id message.ID) {
	if p := a.promises[id]; p != nil && p.lease == a.leases[id] && !p.given {
		if k.w.seen.hit(LeaseLapsed); k.w.ledAfter(p.term) {
			k.w.seen.hit(LeaseInherited)
		}
		k.checkPromise(a, id, p.term, "fails")
	}
}

// compareLeases compares the leases of a replica with those of the ledger.
func (k *kinds) compareLeases(n *node, d store.Durable) {
	got := map[message.ID]uint64{}
	n.svc.Leases(d, 0, ^message.ID(0), func(x store.Lease) {
		for id := x.First; id <= x.Last; id++ {
			got[id] = x.ID
		}
	})
	if want := k.durables[d.ID()].leases; !maps.Equal(got, want) {
		k.w.judge.Failf("replica %d: durable %d has the leases %x; by the log %x", n.id, d.ID(), got, want)
	}
}
