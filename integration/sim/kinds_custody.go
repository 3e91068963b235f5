package sim

import (
	"maps"
	"slices"

	"github.com/perdure/perdure/message"
)

// These checks hold for the shared durables of the workload Kinds, across all leaders:
//
//   - No message, and no key, is in the programs of two holders.
//   - Only nacks and rejections count as failed deliveries.
//
// A holder forfeits the first promise for the messages that it has if it crashes, if its connection breaks,
// or if it does not return within clientTimeout. Such a message may also fail, if the holder had no other
// one. A message loses both promises when its ack_timeout may have passed, or when it goes to a subscriber
// of the previous release, or from a subscriber into a lease. The checks use the times of the simulator, and not the leader's lists.

// standing says whether a holder has always returned in time.
type standing struct {
	attached *shift // the last stream that a leader has attached
	leftAt   int64  // when that stream ended there; 0 before that
	late     bool   // since then
}

// custody is the history of a pending message in one lineage of its durable.
type custody struct {
	since    int64 // its first delivery
	rewinds  uint64
	failures uint32 // how many may count
	disputed bool   // a holder has forfeited it, and may still name it
	exempt   bool   // from both promises
}

// dispatched records a delivery at the leader.
func (k *kinds) dispatched(s *shift, id message.ID) {
	a := k.durables[s.sub.Durable]
	c := a.custodies[id]
	if c == nil {
		c = &custody{since: k.w.now, rewinds: s.rewinds, failures: a.pending[id]}
		if a.custodies[id] = c; a.leases[id] != 0 {
			c.failures++ // the end of that lease
		}
	}
	c.exempt = c.exempt || s.holder == nil
	s.got = append(s.got, id)
}

// custodyOf returns the custody of a message, or nil if no promise holds for it.
func (k *kinds) custodyOf(a *account, id message.ID) *custody {
	c, timeout := a.custodies[id], a.rules.AckTimeout
	if _, pending := a.pending[id]; !pending || c == nil || c.exempt || c.rewinds != a.rewinds || timeout > 0 && k.w.now >= c.since+timeout {
		return nil
	}
	return c
}

// mayFail records a real failure.
func (k *kinds) mayFail(durable uint64, id message.ID) {
	if c := k.durables[durable].custodies[id]; c != nil {
		c.failures++
	}
}

// extended records an extension, which may also end a delivery before its ack_timeout.
func (k *kinds) extended(durable uint64, id message.ID) {
	if a := k.durables[durable]; a.custodies[id] != nil && a.rules.AckTimeout > 0 {
		a.custodies[id].exempt = true
	}
}

// arrived records that a leader attaches a stream.
func (h *holder) arrived(s *shift) {
	h.checkTime()
	for _, named := range s.named {
		s.w.note(s.node.id, "names", h.durable, s.sub.ID, uint64(named.First))
		s.got = append(s.got, named.First)
		h.k.durables[h.durable].outs[tenure{s.term, s.rewinds, named.First}]++
		h.checkUnleased(s, named.First)
	}
	h.standing = standing{attached: s}
}

// left records that a stream has ended at its server.
func (h *holder) left(s *shift) {
	if h.attached == s && h.leftAt == 0 {
		h.leftAt = s.w.now
	}
}

// checkTime lets a holder forfeit its messages if a leader has waited for it for clientTimeout.
func (h *holder) checkTime() {
	w, s := h.k.w, h.attached
	if s == nil || h.late || s.epoch != w.epoch {
		return
	}
	h.late = h.leftAt != 0 && w.now >= h.leftAt+clientTimeout
	for term, r := range w.reigns { // the order does not matter
		h.late = h.late || term > s.term && w.now >= r.at+clientTimeout
	}
	if h.late {
		w.seen.hit(HolderLate)
		h.lost(s, true)
	}
}

// lost records that a leader has given up a stream. alone says that it may have had only one message.
func (h *holder) lost(s *shift, alone bool) {
	h.forfeit()
	for _, id := range s.got {
		if c := h.k.durables[h.durable].custodies[id]; c != nil && alone {
			c.failures++
		}
	}
	s.forfeited = true
}

// forfeit records that the leader may give the holder's messages to others.
func (h *holder) forfeit() {
	for id := range h.grips { // the order does not matter
		h.dispute(id)
	}
}

func (h *holder) dispute(id message.ID) {
	if c := h.k.durables[h.durable].custodies[id]; c != nil {
		c.disputed = true
	}
}

// judges reports whether the checks apply to a durable.
func (k *kinds) judges(a *account) bool {
	_, plain := k.w.work.(*kinds)
	return plain && k.w.keeps && !k.w.again && a != k.durables[auditDurable]
}

func (k *kinds) checkTimes() {
	for _, h := range slices.Concat(k.holders, k.crashed) {
		h.checkTime()
	}
}

// checkCustody checks a message that the program of a holder begins.
func (h *holder) checkCustody(id message.ID) {
	k, a := h.k, h.k.durables[h.durable]
	if !k.judges(a) {
		return
	}
	k.checkTimes()
	promised := func(o *holder, id message.ID) bool {
		c := k.custodyOf(a, id)
		return c != nil && !c.disputed && o.open.epoch == k.w.epoch && o.open.rewinds == a.rewinds
	}
	if !promised(h, id) {
		return
	}
	k.w.seen.hit(CustodyChecked)
	key := k.messages[place{jobStore, id}].Key
	for _, o := range k.holders {
		if o.durable != h.durable || o == h {
			continue
		}
		for _, other := range slices.Sorted(maps.Keys(o.grips)) {
			switch g := o.grips[other]; {
			case !g.begun || !promised(o, other):
			case other == id && (g.settled == nil || len(g.settled.Acks) > 0):
				k.w.judge.Failf("message %v of durable %d is with the holders %x and %x, and both returned in time", id, h.durable, o.id, h.id)
			case g.settled == nil && a.rules.KeyOrder && key != "" && k.messages[place{jobStore, other}].Key == key:
				k.w.judge.Failf("key %q of durable %d is with two holders: %x has %v, and %x gets %v", key, h.durable, o.id, other, h.id, id)
			}
		}
	}
}

// checkFailure checks a failed delivery that the ledger has just counted.
func (k *kinds) checkFailure(a *account, id message.ID) {
	if !k.judges(a) {
		return
	}
	k.checkTimes()
	if c := k.custodyOf(a, id); c != nil && a.pending[id] > c.failures {
		k.w.judge.Failf("durable %d counts %d failed deliveries of message %v, and only %d are real", a.rules.Durable, a.pending[id], id, c.failures)
	}
}
