package service

import "slices"

// A new dispatch withholds the messages that an absent holder may have. Most of them were never delivered. If later messages
// pass them, the order breaks. If later messages wait, one dead worker stops the durable for client_timeout.
//
// Invariant: a message passes withheld ones only while consumers compete, and only after they have waited for a short time.
// A consumer is a subscriber that has had credit, or a worker with takes. Consumers compete if two are present, or if one holder
// has returned and another one has not. They never compete while a subscriber with KeepOrder is present.
//
// So the record must list two holders only if both have worked side by side. A subscriber is listed when it first has credit.
// A lone one also waits until its predecessor has given up its messages.
//
// Example: the only consumer holds message 1, and its server restarts. It returns with a new holder id, waits for client_timeout,
// and gets 1, 2, 3. If a second consumer arrives meanwhile, both get the messages above the watermark 250 ms later.

// bypassPart is the part of client_timeout for which competing consumers wait. Healthy holders find a new leader within that time.
const bypassPart = 20

// rivals is what the dispatch of a durable knows of the competition among its subscribers.
type rivals struct {
	consumers int             // subscribers that have had credit
	returned  int             // those of them for which this dispatch has waited
	orderly   int             // subscribers with KeepOrder
	newcomers []*Subscription // consumers that are paused, because the record does not list them yet
	bypassAt  int64           // when later messages may pass, in the time of dispatch; 0 if nothing waits for that
}

// count adds an attached subscriber with n = 1, and removes it with n = -1.
func (r *rivals) count(sub *Subscription, n int) {
	if sub.KeepOrder {
		r.orderly += n
	}
	if sub.consumes {
		r.consumers += n
	}
	if sub.consumes && sub.returned {
		r.returned += n
	}
}

// compete reports whether pace goes before order.
func (t *durableDispatch) compete() bool {
	r := &t.rivals
	return r.orderly == 0 && (uint64(r.consumers)+t.d.Working() > 1 || r.returned > 0)
}

// credited notes that the credit of a subscriber may have risen.
func (t *durableDispatch) credited(sub *Subscription) {
	if !sub.consumes && sub.left > 0 {
		t.addConsumer(sub)
	}
}

// addConsumer notes that a subscriber wants messages. It gets none before the record lists it.
func (t *durableDispatch) addConsumer(sub *Subscription) {
	if sub.consumes {
		return
	}
	t.rivals.count(sub, -1)
	sub.consumes = true
	t.rivals.count(sub, 1)
	if t.mustList(sub) {
		t.d.Pause(sub.ID, true)
		t.rivals.newcomers = append(t.rivals.newcomers, sub)
	}
}

// bypass lets competing consumers pass the withheld messages when their wait has ended.
func (s *Core) bypass(t *durableDispatch) {
	switch r := &t.rivals; {
	case !t.d.HoldsBack() || !t.compete():
		r.bypassAt = 0
	case r.bypassAt == 0:
		r.bypassAt = s.now + s.Patience()/bypassPart
	case r.bypassAt <= s.now:
		r.bypassAt = 0
		t.d.Bypass()
	}
}

// listNewcomers lists the new consumers, unless they must wait for a predecessor.
func (s *Core) listNewcomers(t *durableDispatch) {
	if len(t.rivals.newcomers) == 0 {
		return
	}
	waits := t.awaitsPredecessor()
	t.rivals.newcomers = slices.DeleteFunc(t.rivals.newcomers, func(sub *Subscription) bool {
		if s.subs[sub.ID] != sub {
			return true
		}
		if waits && sub.Kept == 0 {
			return false
		}
		s.unlistEmptyHanded(t)
		// A delivery to a group waits for its Assign, which follows the listing in the log.
		if !s.list(t, sub) || t.assigns(sub) {
			t.d.Pause(sub.ID, false)
		}
		return true
	})
}

// awaitsPredecessor reports whether the next messages of a lone consumer may be with a holder that has no stream.
// An order of keys needs no such wait, and a group keeps its messages anyway.
func (t *durableDispatch) awaitsPredecessor() bool {
	if t.compete() || t.ordered || t.owners.on {
		return false
	}
	return t.d.Stalled() || slices.ContainsFunc(t.holding.away, func(a away) bool { return t.d.Unacked(a.ID) > 0 })
}

// unlistEmptyHanded ends the wait for the absent holders if no message is left that they can have.
func (s *Core) unlistEmptyHanded(t *durableDispatch) {
	if t.holding.absent == nil {
		return
	}
	if first, _, ok := t.source.NextRun(0); !ok || first > t.d.Withheld() {
		s.unlistAbsent(t)
	}
}
