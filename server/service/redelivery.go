package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
)

// minHold is the least delay after a nack that is replicated for a subscriber without a holder id, in
// nanoseconds. A change of leader takes about as long as a shorter one.
const minHold = 1e9

// hold is what subscribers gave back, to be delivered again after a delay, or after the back-off
// of the durable if that is longer.
type hold struct {
	delay int64
	runs  []Range
}

// follow makes the dispatcher follow the present rules of the durable.
func (s *Core) follow(t *durableDispatch) {
	src, ok := t.source.(source)
	if !ok {
		return
	}
	r := src.durable.Rules()
	rules := dispatch.Rules{Backoff: len(r.GetBackoff()) > 0, Patience: t.rules.Patience, Hasty: s.Hasty}
	if src.durable.Kind() == durable.KindShared {
		rules.Timeout = r.GetAckTimeout()
		rules.Paced = true
	}
	if rules.Patience == 0 || t.revision != s.Machine.Revision() {
		rules.Patience, t.revision = s.Patience(), s.Machine.Revision()
	}
	t.owners.lease = r.GetGroupLease()
	if rules != t.rules {
		t.rules = rules
		t.d.Follow(rules)
	}
}

// hold notes messages whose delivery failed.
func (t *durableDispatch) hold(delay int64, runs []Range) {
	if len(runs) == 0 {
		return
	}
	if n := len(t.holds); n > 0 && t.holds[n-1].delay == delay {
		t.holds[n-1].runs = append(t.holds[n-1].runs, runs...)
		return
	}
	t.holds = append(t.holds, hold{delay, runs})
}

// given counts the runs that were given back and are not in a command yet.
func (t *durableDispatch) given() int {
	n := len(t.releases)
	for i := range t.holds {
		n += len(t.holds[i].runs)
	}
	return n
}

// giveBack applies one nack of a subscriber, and reports whether it owned the messages.
func (s *Core) giveBack(t *durableDispatch, from *Subscription, n Nack, now cluster.Now) bool {
	var v dispatch.Verdict
	sub, notBefore, failed := from.ID, int64(0), t.d.Failures()
	switch {
	case n.How == Released, n.How == Cancelled:
		held := t.d.Unacked(sub)
		if v = t.d.Release(sub, n.First, n.Last); n.How == Cancelled && t.d.Unacked(sub) < held {
			t.holding.cancelled = max(t.holding.cancelled, n.Last)
		}
		return v == dispatch.OK
	case n.How == Extended:
		return t.d.Extend(sub, n.First, n.Last, s.clock(now), s.clock(now)+n.Delay) == dispatch.OK
	case t.rules.Backoff || mayHold(from, n.Delay):
		notBefore = dispatch.Hold
	case n.Delay > 0:
		notBefore = s.clock(now) + n.Delay
	}
	if notBefore == dispatch.Hold {
		var runs []Range
		runs, v = t.d.Nack(sub, n.First, n.Last, notBefore, nil)
		t.hold(n.Delay, runs)
	} else {
		t.releases, v = t.d.Nack(sub, n.First, n.Last, notBefore, t.releases)
	}
	if n.Reason != "" && t.d.Failures() > failed {
		t.explain(n, t.d.Failures()-failed)
	}
	return v == dispatch.OK
}

// mayHold reports whether a delay is replicated, so that the next leader keeps it.
//
// The nack of a listed holder is replicated before the redelivery even without a delay. Otherwise two
// subscribers could name the message to the next leader, which would not know whose delivery has ended.
func mayHold(sub *Subscription, delay int64) bool {
	return sub.listed || sub.Holder != 0 && delay > 0 || delay >= minHold
}

// overdue proposes the end of the deliveries that subscribers and leases did not settle in time.
func (s *Core) overdue(t *durableDispatch) {
	failed, excused, last := t.d.Lapsed()
	for _, r := range failed {
		t.leasing.end(r)
		t.explain(Nack{Range: r, Reason: "the lease ended before its worker settled this message"}, uint64(r.Last-r.First)+1)
	}
	s.mark(t, last)
	if late := t.d.Overdue(nil); s.endLeases(t, excused) || len(late) > 0 {
		t.hold(0, late)
		s.want(t, true)
	}
}

// Leave is Detach for a subscriber that names the messages that its program has begun, in ascending
// order. Only the deliveries of these fail.
func (s *Core) Leave(id uint64, begun []Range) {
	sub := s.subs[id]
	if sub == nil {
		return
	}
	t, from := s.unsubscribe(sub), message.ID(1)
	for _, r := range begun {
		t.d.Release(id, from, r.First-1)
		from = r.Last + 1
	}
	t.d.Release(id, from, ^message.ID(0))
	s.part(t, sub, closed)
}
