package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
)

// Grant gives a subscriber more credit, up to [MaxCredit].
func (s *Core) Grant(id uint64, credit dispatch.Credit) {
	if sub := s.subs[id]; sub != nil {
		credit.Messages = min(credit.Messages, uint64(MaxCredit-sub.left))
		sub.left += int64(credit.Messages)
		t := s.durables[sub.Durable]
		t.d.Grant(id, credit)
		t.credited(sub)
		s.markReady(t)
	}
}

// SetBurst takes the number of messages that a subscriber handles in a millisecond, unless it is 0.
func (s *Core) SetBurst(id uint64, messages uint32) {
	if sub := s.subs[id]; sub != nil && messages > 0 {
		s.durables[sub.Durable].d.SetBurst(id, messages)
	}
}

// StopClock stops the clock of a stream while that waits for memory, or ends such a wait.
func (s *Core) StopClock(c *dispatch.Clock, stops bool, now cluster.Now) {
	c.Wait(stops, s.clock(now))
}

// Settle applies a subscriber's acknowledgements and nacks. A subscription that has
// ended owns no messages.
func (s *Core) Settle(id uint64, m Settlement, now cluster.Now) {
	sub := s.subs[id]
	if sub == nil {
		if m.Done != nil {
			m.Done(false, !s.led)
		}
		return
	}
	t := s.durables[sub.Durable]
	owner, acks, releases := true, len(t.acks), t.given()
	for _, r := range m.Acks {
		var v dispatch.Verdict
		t.acks, v = t.d.Ack(id, r.First, r.Last, t.acks)
		owner = owner && v == dispatch.OK
	}
	for _, n := range m.Nacks {
		owner = s.giveBack(t, sub, n, now) && owner
		if n.How != Extended {
			s.hastenFailing(t)
		}
	}
	s.mark(t, t.holding.cancelled) // one for all, because a mark counts for all ids below it
	t.holding.cancelled = 0
	for _, j := range m.Rejects {
		var v dispatch.Verdict
		from := len(t.releases)
		t.releases, v = t.d.Reject(id, j.First, j.Last, t.releases)
		t.failing.reject(t.releases[from:], j.Reason)
		owner = owner && v == dispatch.OK
	}
	acked, released := len(t.acks) > acks, t.given() > releases
	if acked || released {
		s.want(t, released || m.Now || t.d.Queues())
	}
	if acked {
		s.ackUnset, sub.Acked = true, t.acks[len(t.acks)-1].Last
		t.join()
	}
	if m.Done != nil {
		if acked || released {
			t.waiters = append(t.waiters, waiter{owner, m.Done})
		} else {
			m.Done(owner, false)
		}
	}
	s.markReady(t)
}

// join merges acknowledgements, so that they do not pile up while no entry carries
// them.
func (t *durableDispatch) join() {
	if len(t.acks) > max(maxRanges, t.compact) {
		t.acks = coalesce(t.acks)
		t.compact = 2 * len(t.acks)
	}
}

// Unacked returns how many unsettled messages the subscribers and leases of a durable hold, and
// how many subscribers and workers there are.
func (s *Core) Unacked(durable uint64) (held, subscribers uint64) {
	if t := s.durables[durable]; t != nil {
		return t.d.Held().Held, t.users()
	}
	return 0, 0
}

// Suspects returns how many messages of a durable are on trial, or wait for one. It is 0 while no trial holds up a subscriber.
func (s *Core) Suspects(durable uint64) uint64 {
	t := s.durables[durable]
	if t == nil {
		return 0
	}
	return t.d.Suspects()
}
