package service

import (
	"cmp"
	"errors"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Two kinds of subscribers wait before they attach: a standby of a standard durable, until the
// durable has no subscriber, and a subscriber in a group, until its member is the active one. Only
// the leader knows them. A standby keeps its rank across leaders because its client repeats Since.

// ErrNotActive means that the member of a subscriber is not the active one of its group.
var ErrNotActive = errors.New("service: the subscriber is not the active member of its group")

// Standby is a subscriber that waits for its turn.
type Standby struct {
	*Subscription
	Weight uint32 // the highest goes first
	Since  int64  // of equal weights, the earliest goes first
	Waited bool   // it was waiting on its last stream, so it is not the active subscriber
	// Patience is how long a standard durable stays with a subscriber that has its attachment and no
	// stream, in nanoseconds. That subscriber may be on its way from the last leader.
	Patience int64
	// Turn is called once, in a turn of the group, and must not block. The owner then attaches the
	// subscription as usual. On a standard durable the subscription has a claim by then.
	Turn func()
}

// standbyQueue has the standbys of a durable.
type standbyQueue struct {
	standbys []*Standby // the next one first
	absent   uint64     // an attachment whose subscriber has no stream
	kept     int64      // it keeps the durable until then, in the time of dispatch
	until    int64      // kept while a standby waits for that time, and otherwise 0
	deferred bool       // a group has changed during a suspension, so its standbys may have their turn after it
}

// Wait makes a subscriber wait for its turn, and reports whether it must. If not, Turn is not called.
func (s *Core) Wait(x *Standby) (bool, error) {
	if !s.led {
		return false, cluster.ErrNotLeader
	}
	t, err := s.dispatchOf(x.Durable)
	if err != nil {
		return false, err
	}
	if t.standard {
		d, _ := s.Machine.Durable(t.id)
		a := d.Attachment()
		if mine, free := a.Number != 0 && a.Process == x.Process && !x.Waited, a.Number == 0 && len(t.standbys) == 0; (mine || free) && s.unclaimed(t) {
			return !s.Claim(x.Subscription), nil
		}
	} else if s.active(x.Subscription) {
		return false, nil
	}
	t.standbys = append(t.standbys, x)
	slices.SortStableFunc(t.standbys, func(a, b *Standby) int { return cmp.Or(cmp.Compare(b.Weight, a.Weight), cmp.Compare(a.Since, b.Since)) })
	s.markReady(t)
	return true, nil
}

// Withdraw ends the wait of a subscriber, and its claim if it has one.
func (s *Core) Withdraw(sub *Subscription) {
	if t := s.durables[sub.Durable]; t != nil {
		t.standbys = slices.DeleteFunc(t.standbys, func(x *Standby) bool { return x.Subscription == sub })
		if d, ok := s.Machine.Durable(t.id); ok && t.standard {
			if a := d.Attachment(); a.Process == sub.Process && a.Nonce == sub.ID {
				t.absent, t.kept = a.Number, 0 // no standby needs to wait for it
				s.markReady(t)
			}
		}
	}
	s.Unclaim(sub)
}

// HasTurn reports whether a standby that got its turn may still attach: it has its claim, and no other
// subscriber has come since.
func (s *Core) HasTurn(sub *Subscription) bool {
	for c, other := range s.claims { // the order does not matter
		if c.durable == sub.Durable && other != sub {
			return false
		}
	}
	t := s.durables[sub.Durable]
	return t != nil && len(t.subs) == 0 && (len(t.holding.away) == 0 || t.awayAt(sub.Holder) >= 0) && s.claims[claimOf(sub)] == sub
}

// TakeTurn replicates the attachment of a standby, and reports whether the standby still has its turn.
// The service issues the command itself, in the turn of the check. So a subscriber that comes later
// has the newer attachment, and the standby never displaces it. If TakeTurn returns true, done runs
// once, in a turn of the group.
func (s *Core) TakeTurn(sub *Subscription, done func(store.Result, error)) bool {
	if !s.HasTurn(sub) {
		return false
	}
	var result store.Result
	s.enqueue(store.AppendAttach(nil, sub.Durable, sub.Process, sub.ID), issued{
		then: func(r store.Result) { result = r },
		waiters: []waiter{{done: func(_, lost bool) {
			if lost {
				done(store.Result{}, cluster.ErrNotLeader)
			} else {
				done(result, nil)
			}
		}}},
	})
	return true
}

// unclaimed reports whether no subscriber has a standard durable, or is about to attach to it.
func (s *Core) unclaimed(t *durableDispatch) bool {
	if len(t.subs) > 0 {
		return false
	}
	for c := range s.claims { // the order does not matter
		if c.durable == t.id {
			return false
		}
	}
	return true
}

// promote gives a standard durable to its next standby, if the durable is free. It also gives the
// turns that a suspension has deferred.
func (s *Core) promote(t *durableDispatch, now cluster.Now) {
	if t.deferred {
		s.callActive(t)
	}
	if !t.standard || len(t.standbys) == 0 || len(t.holding.away) > 0 || !s.unclaimed(t) {
		t.until = 0
		return
	}
	x := t.standbys[0]
	if d, _ := s.Machine.Durable(t.id); d.Attachment().Number != 0 && d.Attachment().Number != t.newest {
		if t.absent != d.Attachment().Number {
			t.absent, t.kept = d.Attachment().Number, s.clock(now)+x.Patience
		}
		if s.clock(now) < t.kept {
			t.until = t.kept
			return
		}
	}
	t.standbys, t.until = slices.Delete(t.standbys, 0, 1), 0
	s.Claim(x.Subscription)
	x.Turn()
}

// active reports whether a subscriber is in no group, or is the active member of its group.
func (s *Core) active(sub *Subscription) bool {
	return sub.Group == "" || s.Roster(store.RosterName{Name: sub.Group}).Ordinal(sub.Member) == 1
}

// regroup gives the work of a group to its active member, after the token has changed. All attached
// subscribers have an outdated token, even if their member is active again. So they connect again.
func (s *Core) regroup(group string) {
	for _, id := range sorted(s.durables) {
		t := s.durables[id]
		for _, sub := range s.Subscribers(id) {
			if sub.Group == group {
				s.end(sub.ID, perdurepb.Reason_REASON_FENCED)
			}
		}
		if len(t.standbys) > 0 {
			s.callActive(t)
		}
	}
}

// callActive gives their turn to the standbys whose member is the active one of its group. No subscriber
// can attach during a suspension, so they wait for its end.
func (s *Core) callActive(t *durableDispatch) {
	if t.deferred = s.Machine.Suspended(); t.deferred {
		s.markReady(t)
		return
	}
	t.standbys = slices.DeleteFunc(t.standbys, func(x *Standby) bool {
		turn := x.Group != "" && s.active(x.Subscription)
		if turn {
			x.Turn()
		}
		return turn
	})
}

// endStreams ends the streams of the standbys.
func (q *standbyQueue) endStreams(why perdurepb.Reason) {
	for _, x := range q.standbys {
		x.Ended(why)
	}
	*q = standbyQueue{}
}
