package service

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// ownership is the leader's part in keeping the unfinished messages of a durable for their groups.
type ownership struct {
	on     bool
	lease  int64            // how long messages wait for a group without subscribers; 0 is for ever
	loaded bool             // the dispatcher knows the owners in the record
	began  map[string]int64 // the leases that run, in the time of dispatch
	due    int64            // when the first of them ends; 0 for none
}

// loadOwners tells a new dispatcher the owners in the record.
func (s *Core) loadOwners(t *durableDispatch) {
	if t.owners.loaded {
		return
	}
	t.owners.loaded = true
	d, _ := s.Machine.Durable(t.id)
	for group, ids := range d.Owners {
		ids.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
			t.d.Own(group, first, first+message.ID(n-1))
			return true
		})
	}
}

// reviseOwners ends the leases that are over, and replicates which messages have lost their owners.
func (s *Core) reviseOwners(t *durableDispatch, now cluster.Now) {
	s.loadOwners(t)
	o := &t.owners
	before := o.began
	o.began, o.due = nil, 0
	for group := range t.d.Deserted {
		began, runs := before[group]
		if !runs {
			began = s.clock(now)
		}
		switch end := began + o.lease; {
		case o.lease == 0:
		case end <= s.clock(now):
			t.d.Disown(group)
		case o.began == nil:
			o.began, o.due = map[string]int64{group: began}, end
		default:
			o.began[group], o.due = began, min(o.due, end)
		}
	}
	s.assign(t, "", t.d.Disowned(), nil)
}

// assigns reports whether the log records the owner of each message before a subscriber gets it.
func (t *durableDispatch) assigns(sub *Subscription) bool { return t.owners.on && sub.Group != "" }

// deliverOwned delivers messages to a subscriber of a group when the log has recorded their owner.
func (s *Core) deliverOwned(t *durableDispatch, sub *Subscription, d Delivery) {
	a := assigned{to: sub, delivery: d, ids: d.runs(), applied: new(bool)}
	s.assigned = append(s.assigned, a)
	s.assign(t, sub.Group, a.ids, func(store.Result) { *a.applied = true })
}

// assigned is a delivery that waits for its Assign.
type assigned struct {
	to       *Subscription
	delivery Delivery
	ids      []Range
	applied  *bool
}

// deliverAssigned runs at the end of an entry, because the same entry may depose a subscriber or
// suspend the cluster.
func (s *Core) deliverAssigned() {
	s.assigned = slices.DeleteFunc(s.assigned, func(a assigned) bool {
		switch {
		case s.subs[a.to.ID] != a.to:
		case s.Machine.Suspended():
			s.retract(a)
		case *a.applied:
			a.to.Deliver(a.delivery)
		default:
			return false
		}
		return true
	})
}

// retract undoes a delivery that has not left the leader, and returns its credit.
func (s *Core) retract(a assigned) {
	t := s.durables[a.to.Durable]
	credit := dispatch.Credit{Bytes: uint64(a.delivery.Bytes)}
	for _, r := range a.ids {
		t.d.Release(a.to.ID, r.First, r.Last)
		credit.Messages += uint64(r.Last-r.First) + 1
	}
	s.Grant(a.to.ID, credit)
	s.assign(t, "", t.d.Disowned(), nil)
}

// assign replicates the owner of ids. then, if it is not nil, runs when all of that is applied.
func (s *Core) assign(t *durableDispatch, group string, ids []Range, then func(store.Result)) {
	left := len(ids)
	for some := range slices.Chunk(ids, maxRanges) {
		is := issued{durable: t}
		if left -= len(some); left == 0 {
			is.then = then
		}
		s.enqueue(store.AppendAssign(nil, t.id, group, some), is)
	}
}

// Disown lets every subscriber have the unfinished messages of a group, in all durables, and returns
// their number. done runs in a turn of the group when that is applied, or with an error if the caller
// must try again.
func (s *Core) Disown(group string, done func(error)) (n uint64) {
	if !s.led || len(s.outdated) > 0 {
		done(cluster.ErrNotLeader)
		return 0
	}
	var changed []*durableDispatch
	s.Machine.Durables(0, func(d store.Durable) bool {
		if !d.Rules().GetByGroup() {
			return true
		}
		if t, err := s.dispatchOf(d.ID()); err == nil {
			s.loadOwners(t)
			n += t.d.Disown(group)
			s.assign(t, "", t.d.Disowned(), nil)
			s.markReady(t)
			changed = append(changed, t)
		}
		return true
	})
	// An empty Tick changes nothing, and is applied after the assignments. A rewind or a load ends the
	// dispatch of a durable, and drops its assignments that are not in an entry yet.
	s.enqueue(store.AppendTick(nil, nil), issued{waiters: []waiter{{done: func(_, lost bool) {
		if lost || slices.ContainsFunc(changed, func(t *durableDispatch) bool { return s.durables[t.id] != t }) {
			done(cluster.ErrUnknownOutcome)
		} else {
			done(nil)
		}
	}}}})
	return n
}
