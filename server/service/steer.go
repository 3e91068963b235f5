package service

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

// The limits of a subscriber belong to its stream, and no log has them. Its client states them again on each stream.

// Steer changes the limits of a subscriber, or asks for one message.
type Steer struct {
	Shift int64 // see Dispatcher.Shift
	Now   bool  // see Dispatcher.Ask

	// Pool is nil if its state has not changed. Key and Stream count only the first time.
	Pool   *dispatch.PoolState
	Key    dispatch.PoolKey
	Stream uint64

	// Done runs in a turn of the group, after Subscription.Deliver has got every delivery that the earlier limits or Now have
	// allowed. none says that Now has found no message, which is only the opinion of this leader. It may not run if the subscription ends.
	Done func(none bool)
}

// limits is what a subscription has been told by Steer. A subscriber that waits for its turn keeps it until it attaches.
type limits struct {
	shift int64          // that the dispatcher does not have yet
	seat  *dispatch.Seat // nil without a pool
	over  bool           // the stream has ended
}

// steering is a Steer that waits for its answer.
type steering struct {
	Steer
	sub      *Subscription
	recorded bool  // the record has the settlements before it
	until    int64 // when Now gives up, in the time of dispatch; 0 before it has begun
}

// Steer carries out m. Call Unsteer when the stream has ended.
func (s *Core) Steer(sub *Subscription, m Steer, now cluster.Now) {
	x := &sub.limits
	switch {
	case x.over || !s.led:
		return
	case m.Pool == nil:
	case x.seat == nil:
		x.seat = s.pools.Join(m.Key, m.Stream, *m.Pool)
	default:
		x.seat.Report(*m.Pool)
	}
	x.shift += m.Shift
	if s.subs[sub.ID] != sub {
		m.Done(m.Now)
		return
	}
	t := s.durables[sub.Durable]
	s.limit(t, sub)
	t.credited(sub)
	s.markReady(t)
	if !m.Now && !s.awaitsAssign(sub) {
		m.Done(false)
		return
	}
	q := &steering{Steer: m, sub: sub, recorded: !m.Now || !t.d.Unrecorded() || s.Machine.Suspended()}
	if t.steers = append(t.steers, q); q.recorded {
		s.ask(t, q, s.clock(now))
		return
	}
	// A message that was just given back may be the next one. An empty Tick changes nothing, and shares the entry with the settlements.
	s.enqueue(store.AppendTick(nil, nil), issued{then: func(store.Result) {
		q.recorded = true
		s.ask(t, q, s.now)
	}})
}

// minCredit is the lowest credit that a shift leaves. The dispatcher has a floor too. If that one took effect, the
// dispatcher would have more credit than the service knows, and so more than MaxCredit.
const minCredit = -1 << 32

// limit tells the dispatcher the limits of an attached subscriber.
func (s *Core) limit(t *durableDispatch, sub *Subscription) {
	x := &sub.limits
	if n := min(max(x.shift, minCredit-sub.left), MaxCredit-sub.left); n != 0 {
		sub.left += n
		t.d.Shift(sub.ID, n)
	}
	if x.shift = 0; x.seat != nil {
		t.d.Share(sub.ID, x.seat, func() { s.markReady(t) })
	}
}

// ask lets the dispatcher look for the message that q may ask for.
func (s *Core) ask(t *durableDispatch, q *steering, now int64) {
	if q.Now && s.subs[q.sub.ID] == q.sub {
		q.until = now + s.Patience()
		t.d.Ask(q.sub.ID, true)
		t.addConsumer(q.sub)
	}
	s.markReady(t)
}

// Unsteer takes a subscription whose stream has ended from its pool. It may be repeated.
func (s *Core) Unsteer(sub *Subscription) {
	x := &sub.limits
	if !x.over && x.seat != nil {
		x.seat.Leave()
	}
	x.over = true
}

// awaitsAssign reports whether a delivery to a subscriber still waits for the log.
func (s *Core) awaitsAssign(sub *Subscription) bool {
	return slices.ContainsFunc(s.assigned, func(a assigned) bool { return a.to == sub })
}

// steersDue returns when a subscriber that asks for a message gives up, or 0.
func (t *durableDispatch) steersDue() (due int64) {
	for _, q := range t.steers {
		due = earliest(due, q.until)
	}
	return due
}

// answerSteers answers what it can. A subscriber that asks for a message waits as a hurried take does.
func (s *Core) answerSteers(t *durableDispatch) {
	if len(t.steers) == 0 {
		return
	}
	looking := s.looking(t) || s.outdated[t.id] > 0
	t.steers = slices.DeleteFunc(t.steers, func(q *steering) bool {
		asks, paused := t.d.Asks(q.sub.ID)
		none := q.Now && asks
		switch {
		case s.subs[q.sub.ID] != q.sub:
			return true
		case !q.recorded, none && (looking || paused) && s.now < q.until:
			return false
		case none:
			t.d.Ask(q.sub.ID, false)
		case s.awaitsAssign(q.sub):
			q.until = 0
			return false
		}
		q.Done(none)
		return true
	})
}
