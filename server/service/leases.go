package service

import (
	"cmp"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The dispatcher has the leases, and decides. Each change also goes into a Lease command, in the entry that has the
// acknowledgement or the failure that belongs to it. A new dispatch restores the leases from the record before
// a subscriber can claim their messages.

// Verb says what a client does with leased messages.
type Verb = perdurepb.LeaseSettlement_Verb

// Receipts settle consecutive messages of one lease.
type Receipts struct {
	Range
	Lease  uint64
	Verb   Verb
	Time   int64  // nanoseconds: the delay of a nack, or the time of an extension as in Take.For
	Reason string // of a nack or a rejection
	// Foreign means that the receipts are of another lineage. They count only if the lease holds the messages,
	// because then a saved state has brought both along.
	Foreign bool
	Astray  bool // they are foreign, because they are of another store
	// Caller becomes the worker of a lease that has none. It may be nil.
	Caller *dispatch.Caller
}

// leasing is what the dispatch of a durable has to tell the record about leases, or to learn from it.
type leasing struct {
	restored  bool
	rewinds   uint64
	changes   []store.Lease // not in a command yet
	returned  []Range       // of these, the ids that wait in the dispatcher until the command is applied
	wanted    bool          // waiters need a command, even without changes
	unstarted []Range       // the record says when their leases end, and the dispatcher does not know it yet
	inherited []Range       // the same for the leases that the record had before this dispatch
}

// record adds a change for the next command.
func (l *leasing) record(x store.Lease) {
	if n := len(l.changes); n > 0 {
		if last := &l.changes[n-1]; last.Last+1 == x.First && last.ID == x.ID && last.For == x.For {
			last.Last = x.Last
			return
		}
	}
	l.changes = append(l.changes, x)
}

// end records that messages have no lease any more.
func (l *leasing) end(runs ...Range) {
	for _, r := range runs {
		l.record(store.Lease{Range: r})
	}
}

// whenRecorded calls f when the changes of a durable that were made so far are applied, unless the dispatch ends first.
func (s *Core) whenRecorded(t *durableDispatch, f func()) {
	t.leasing.wanted = true
	t.waiters = append(t.waiters, waiter{done: func(_, lost bool) {
		if !lost {
			f()
		}
	}})
	s.want(t, true)
}

// issueLeases appends the commands for the changes of leases. It returns the last one that is issued for the
// durable now, which is last if there are no changes.
func (s *Core) issueLeases(t *durableDispatch, dst [][]byte, last *issued) ([][]byte, *issued) {
	l := &t.leasing
	for rest := l.changes; len(rest) > 0 || l.wanted && last == nil; {
		n := min(len(rest), maxRanges/2)
		dst, rest = append(dst, store.AppendLease(nil, t.id, l.rewinds, rest[:n])), rest[n:]
		last = s.issued.Push(issued{durable: t})
	}
	if l.returned != nil {
		last.held = l.returned
	}
	l.changes, l.returned, l.wanted = l.changes[:0], nil, false
	return dst, last
}

// restoreLeases gives a new dispatch the leases of the record, once no command of an earlier dispatch can change them.
func (s *Core) restoreLeases(t *durableDispatch) {
	d, ok := s.Machine.Durable(t.id)
	if !ok || t.leasing.restored || s.outdated[t.id] > 0 {
		return
	}
	t.leasing.restored, t.leasing.rewinds = true, d.Rewinds()
	var inherited []Range
	s.Machine.Leases(d, 0, ^message.ID(0), func(x store.Lease) {
		if r := x.Range; x.ID == store.Rejected {
			t.d.RestoreParked(r)
			t.failing.reasons.Set(r, "")
		} else {
			t.d.Restore(x.ID, r)
			inherited = append(inherited, r)
		}
	})
	if t.d.Leases() > 0 {
		// The store's time is that of the last entry, which may be old. A new entry tells what is left of each lease.
		s.whenRecorded(t, func() { t.leasing.inherited = inherited })
	}
}

// startLeases tells the dispatcher when the leases end that the log has just recorded. An inherited lease has at least
// client_timeout left: its taker could not extend it without a leader, and must find this one first.
func (s *Core) startLeases(t *durableDispatch) {
	l := &t.leasing
	if len(l.unstarted)+len(l.inherited) == 0 {
		return
	}
	d, _ := s.Machine.Durable(t.id)
	start := func(runs []Range, least int64) {
		for _, r := range runs {
			s.Machine.Leases(d, r.First, r.Last, func(x store.Lease) {
				if x.ID != store.Rejected {
					t.d.Start(x.ID, x.Range, s.now, max(x.For, least))
				}
			})
		}
	}
	start(l.unstarted, 0)
	if l.inherited != nil {
		start(l.inherited, s.Patience())
	}
	l.unstarted, l.inherited = l.unstarted[:0], nil
}

// leaseTime returns how long a lease runs for which a client has asked with a time, or with 0.
func (s *Core) leaseTime(t *durableDispatch, asked int64) int64 {
	d, _ := s.Machine.Durable(t.id)
	return cmp.Or(asked, d.Rules().GetAckTimeout(), DefaultLease)
}

// endLeases records that the leases of messages have ended without a failed delivery, and reports whether there are any.
func (s *Core) endLeases(t *durableDispatch, runs []Range) bool {
	if len(runs) == 0 {
		return false
	}
	t.leasing.end(runs...)
	t.leasing.returned = append(t.leasing.returned, runs...)
	s.want(t, true)
	return true
}

// settleReceipts carries out settlements, and returns the refusals as Call.Done gets them.
func (s *Core) settleReceipts(by *Taker, list []Receipts, now cluster.Now) (refusals []byte) {
	t, done := by.of, 0 // messages
	for i := range list {
		t.d.Hear(list[i].Lease, s.clock(now))
		if !t.d.Called(list[i].Lease, s.clock(now), now.Wall) {
			t.d.Assign(list[i].Lease, s.hear(by, list[i].Caller, now))
		}
		for x := list[i]; x.First <= list[i].Last; x.First = x.Last + 1 {
			var standing dispatch.Standing
			standing, x.Last = t.d.Standing(x.Lease, Range{First: x.First, Last: list[i].Last})
			n := int(x.Last-x.First) + 1
			if why := s.settleAs(t, standing, &x, now); why != 0 || refusals != nil {
				refusals = append(refusals, make([]byte, done-len(refusals))...)
				refusals = append(refusals, slices.Repeat([]byte{byte(why)}, n)...)
			}
			done += n
		}
	}
	t.join()
	return refusals
}

// settleAs settles messages that have one standing. It returns why it refuses them, or 0.
func (s *Core) settleAs(t *durableDispatch, standing dispatch.Standing, x *Receipts, now cluster.Now) perdurepb.Reason {
	switch {
	case standing == dispatch.Leased:
		s.settleLeased(t, x, now)
	case x.Astray:
		return perdurepb.Reason_REASON_INVALID_ARGUMENT
	case x.Foreign:
		return perdurepb.Reason_REASON_EPOCH_CHANGED
	case standing == dispatch.Foreign, x.Verb == perdurepb.LeaseSettlement_VERB_EXTEND,
		standing == dispatch.Loose && x.Verb == perdurepb.LeaseSettlement_VERB_REJECT:
		return perdurepb.Reason_REASON_NOT_OWNER
	case x.Verb == perdurepb.LeaseSettlement_VERB_ACK:
		t.acks = t.d.AckLeased(x.Lease, x.Range, t.acks)
	}
	return 0
}

// settleLeased settles messages that the lease holds.
func (s *Core) settleLeased(t *durableDispatch, x *Receipts, now cluster.Now) {
	switch x.Verb {
	case perdurepb.LeaseSettlement_VERB_ACK:
		t.acks = t.d.AckLeased(x.Lease, x.Range, t.acks)
	case perdurepb.LeaseSettlement_VERB_NACK:
		lease := Subscription{ID: x.Lease, Holder: x.Lease, listed: true} // a lease is a holder that the record lists
		s.giveBack(t, &lease, Nack{Range: x.Range, Delay: x.Time, Reason: x.Reason}, now)
		t.leasing.end(x.Range)
	case perdurepb.LeaseSettlement_VERB_RELEASE:
		s.endLeases(t, t.d.Return(x.Lease, x.Range, nil))
	case perdurepb.LeaseSettlement_VERB_EXTEND:
		time := s.leaseTime(t, x.Time)
		t.d.Extend(x.Lease, x.First, x.Last, s.clock(now), s.clock(now)+time)
		t.leasing.record(store.Lease{Range: x.Range, ID: x.Lease, For: time})
	case perdurepb.LeaseSettlement_VERB_REJECT:
		t.releases, _ = t.d.Reject(x.Lease, x.First, x.Last, t.releases)
		t.failing.reasons.Set(x.Range, x.Reason)
		t.leasing.record(store.Lease{Range: x.Range, ID: store.Rejected})
	}
}
