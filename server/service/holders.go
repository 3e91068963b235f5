package service

import (
	"errors"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// A subscriber with a holder id keeps its messages when its stream ends without its fault. It names
// them on its next stream.
//
//   - If this service has ended the stream, the subscriber is away: it stays in the dispatcher.
//   - If the dispatch is new, the subscriber is absent: only the record lists it. The dispatcher
//     withholds all messages that may have been delivered. rivals.go says when later ones pass them.
//
// Both last until the subscriber returns, and at most for the cluster's client_timeout. A standard
// durable lists no holders, because its attachment is replicated already.

// defaultPatience is the default of client_timeout, in nanoseconds.
const defaultPatience = 5e9

// Held names messages that a returning subscriber has.
type Held = dispatch.Held

// ErrOtherStream means that another stream of the same subscriber is later, or is still being opened.
var ErrOtherStream = errors.New("service: the subscriber has another stream")

// holding is what the dispatch of a durable knows of subscribers without a stream.
type holding struct {
	away   []away              // ascending by until
	absent map[uint64]struct{} // by holder
	until  int64               // when the wait for the absent ones ends, in the time of dispatch; 0 before it has begun
	marks  []message.ID        // of the Marks that are not applied yet

	cancelled message.ID // the highest such id in the settlement that is being applied
}

// away is a subscriber whose stream has ended.
type away struct {
	*Subscription
	until int64 // in the time of dispatch
	how   parting
}

// parting says how the stream of a subscriber has ended.
type parting uint8

const (
	silent  parting = iota // it was silent or displaced, or has not returned
	crashed                // its connection broke
	closed                 // it holds only messages that its program had begun
)

// deadline returns when the next wait ends, or 0.
func (h *holding) deadline() int64 {
	if len(h.away) > 0 {
		return earliest(h.until, h.away[0].until)
	}
	return h.until
}

// withhold makes a new dispatch wait for the holders that the record lists.
func (s *Core) withhold(t *durableDispatch) {
	d, _ := s.Machine.Durable(t.id)
	if len(d.Holders()) == 0 {
		return
	}
	t.holding.absent = make(map[uint64]struct{}, len(d.Holders()))
	for _, id := range d.Holders() {
		t.holding.absent[id] = struct{}{}
	}
	t.d.Withhold(d.Delivered())
	if s.Disorderly {
		t.d.Bypass()
	}
}

// Withheld returns the id up to which a durable keeps messages for absent holders, or 0.
func (s *Core) Withheld(durable uint64) message.ID {
	if t := s.durables[durable]; t != nil {
		return t.d.Withheld()
	}
	return 0
}

// arrived ends the wait for an absent holder, and reports whether it was absent.
func (s *Core) arrived(t *durableDispatch, holder uint64) bool {
	h := &t.holding
	if _, absent := h.absent[holder]; !absent {
		return false
	}
	if delete(h.absent, holder); len(h.absent) == 0 {
		h.absent, h.until = nil, 0
		t.d.Reopen()
		s.markReady(t)
	}
	return true
}

// expire ends the waits for subscribers whose time has passed.
func (s *Core) expire(t *durableDispatch, now cluster.Now) {
	h := &t.holding
	for len(h.away) > 0 && h.away[0].until <= s.clock(now) {
		s.evict(t, 0)
	}
	switch {
	case h.absent == nil:
	case h.until == 0:
		h.until = s.clock(now) + s.Patience()
	case h.until <= s.clock(now):
		s.unlistAbsent(t)
	}
}

// unlistAbsent gives up all absent holders.
func (s *Core) unlistAbsent(t *durableDispatch) {
	for _, holder := range sorted(t.holding.absent) {
		s.unlist(t, holder)
	}
}

// evict gives up a subscriber that is away.
func (s *Core) evict(t *durableDispatch, at int) {
	a := t.holding.away[at]
	t.holding.away = slices.Delete(t.holding.away, at, at+1)
	s.part(t, a.Subscription, a.how)
}

// part ends the deliveries of a subscriber that has no stream any more. The state of a suspended cluster
// must stay as it was saved. So then that waits, unless the suspension itself waits for these messages.
func (s *Core) part(t *durableDispatch, sub *Subscription, how parting) {
	if x := &s.suspension; sub.Holder != 0 && x.since != 0 && s.Machine.Suspended() && (x.until == 0 || t.d.Unacked(sub.ID) == 0) {
		t.d.Pause(sub.ID, true)
		t.holding.away = slices.Insert(t.holding.away, 0, away{sub, x.since - x.before, how})
		s.markReady(t)
		return
	}
	if how != closed {
		s.suspect(t, sub, how == crashed)
	}
	failed, sole := t.d.Failures(), t.d.Sole(sub.ID)
	if s.release(t, sub); how != closed && sole != 0 && t.d.Failures() > failed {
		t.explain(Nack{Range: Range{First: sole, Last: sole}, Reason: "the subscriber crashed or was lost while it had this message"}, 1)
	}
}

// Await ends the stream of a subscriber whose client is probably alive. Its messages wait for it.
func (s *Core) Await(id uint64, now cluster.Now) {
	sub := s.subs[id]
	if sub == nil || sub.Holder == 0 {
		s.Detach(id)
		return
	}
	t := s.unsubscribe(sub)
	t.d.Pause(id, true)
	t.holding.away = append(t.holding.away, away{sub, s.clock(now) + s.Patience(), silent})
	s.markReady(t)
}

// Supersede prepares for a new stream of a subscriber: it ends the earlier one, which may not have
// ended here yet. ended are the holders of subscriptions that the same client has ended.
func (s *Core) Supersede(sub *Subscription, ended []uint64, now cluster.Now) error {
	if !s.led {
		return cluster.ErrNotLeader
	}
	if s.Machine.Suspended() {
		return ErrSuspended
	}
	t, err := s.dispatchOf(sub.Durable)
	if err != nil || sub.Holder == 0 {
		return err
	}
	s.now = s.clock(now)
	own := func(o *Subscription) bool {
		return o.Process == sub.Process && o.Holder != 0 && (o.Holder == sub.Holder || slices.Contains(ended, o.Holder))
	}
	later := func(o *Subscription) bool { return o.Holder == sub.Holder && o.Stream > sub.Stream }
	subs := s.Subscribers(t.id)
	if claimant := s.claims[claimOf(sub)]; claimant != nil && own(claimant) || slices.ContainsFunc(subs, later) {
		return ErrOtherStream
	}
	for _, o := range subs {
		if own(o) {
			s.Await(o.ID, now)
			o.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
	}
	t.standbys = slices.DeleteFunc(t.standbys, func(x *Standby) bool {
		earlier := own(x.Subscription) && !later(x.Subscription)
		if earlier {
			x.Ended(perdurepb.Reason_REASON_NOT_LEADER)
		}
		return earlier
	})
	for _, holder := range ended {
		if at := t.awayAt(holder); at >= 0 {
			s.evict(t, at)
		} else if _, absent := t.holding.absent[holder]; absent {
			s.unlist(t, holder)
		}
	}
	return nil
}

// awayAt returns the position of a holder among those that are away, or -1.
func (t *durableDispatch) awayAt(holder uint64) int {
	return slices.IndexFunc(t.holding.away, func(a away) bool { return a.Holder == holder })
}

// welcome makes room for a subscriber that attaches. If it is away, its messages are free until it
// claims them in the same turn. On a standard durable, it displaces another one that is away.
func (s *Core) welcome(t *durableDispatch, sub *Subscription) {
	if at := t.awayAt(sub.Holder); at >= 0 {
		before := t.holding.away[at].Subscription
		t.holding.away = slices.Delete(t.holding.away, at, at+1)
		if sub.listed = before.listed; !sub.Resumes {
			s.mark(t, t.d.Suspect(before.ID)) // its program may have begun messages that it cannot name
		}
		t.d.Recall(before.ID)
		t.d.Detach(before.ID, nil)
	}
	for t.standard && len(t.holding.away) > 0 {
		s.evict(t, 0)
	}
}

// admit gives a subscriber that has attached what it names. It gets further messages when the record lists it.
func (s *Core) admit(t *durableDispatch, sub *Subscription) {
	for _, h := range sub.Held {
		sub.Kept += t.d.Claim(sub.ID, h, s.now)
	}
	sub.Held = nil
	sub.returned = s.arrived(t, sub.Holder)
	sub.listed = sub.listed || sub.returned
	t.rivals.count(sub, 1)
	if sub.left > 0 || sub.Kept > 0 {
		t.addConsumer(sub)
	}
}

// mustList reports whether a subscriber may get or hold messages, and the record does not say so.
func (t *durableDispatch) mustList(sub *Subscription) bool {
	return sub.Holder != 0 && !t.standard && sub.consumes && !sub.listed
}

// list replicates that a subscriber may hold messages, if that is needed. It reports whether it did.
func (s *Core) list(t *durableDispatch, sub *Subscription) bool {
	if !t.mustList(sub) {
		return false
	}
	s.enqueue(store.AppendHolder(nil, t.id, sub.Holder, true), issued{then: func(store.Result) {
		if sub.listed = true; s.subs[sub.ID] == sub {
			t.d.Pause(sub.ID, false)
			s.markReady(t)
		}
	}})
	return true
}

// unlist replicates that a holder holds nothing any more.
func (s *Core) unlist(t *durableDispatch, holder uint64) {
	s.arrived(t, holder)
	if holder == 0 || t.standard {
		return
	}
	s.enqueue(store.AppendHolder(nil, t.id, holder, false), issued{then: func(store.Result) {
		now := s.durables[t.id]
		if now == nil || now == t {
			return
		}
		// A later dispatch has read the record before this command.
		s.arrived(now, holder)
		for _, sub := range s.Subscribers(now.id) {
			if sub.Holder == holder {
				sub.listed = false
				s.list(now, sub)
			}
		}
	}})
}

// suspect takes the messages of a lost subscriber back without a failure, unless it is known which one has
// failed. Subscribers without a holder id count all as failed.
func (s *Core) suspect(t *durableDispatch, sub *Subscription, crashed bool) {
	if sub.Holder != 0 && t.d.Unacked(sub.ID) > 0 && !t.d.Guilty(sub.ID, crashed) {
		s.mark(t, t.d.Suspect(sub.ID))
	}
}

// mark replicates that the messages up to an id may have been delivered once more. 0 stands for none.
func (s *Core) mark(t *durableDispatch, id message.ID) {
	if id == 0 {
		return
	}
	h := &t.holding
	h.marks = append(h.marks, id)
	s.enqueue(store.AppendMark(nil, t.id, id), issued{then: func(store.Result) { h.marks = h.marks[1:] }})
}

// marked returns how many possible deliveries of a message the record lacks yet.
func (h *holding) marked(id message.ID) (n uint32) {
	for _, at := range h.marks {
		if at >= id {
			n++
		}
	}
	return n
}
