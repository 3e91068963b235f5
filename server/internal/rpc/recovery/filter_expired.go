package recovery

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
)

// A queue for retries dead-letters its messages when they expire. So a recovery stores an expired message there, and it becomes a dead letter
// at once. If its next durable is full, that one discards it.
//
// So the message needs capacity in each discarding durable that it may reach, beside the dead letters in flight.
// For example, 5 lost messages of retry have expired, and parked has room for 2. Retry gets 2, and the others wait for a later run.

// deadLetterLimit is the free capacity of a durable that dead letters may reach.
type deadLetterLimit struct {
	free                    amount
	key                     string // of targetFilter.reserved
	label                   string
	deadLetterStore, lastID uint64 // only in a virtual host; lastID is that store's
	inFlight                amount // dead letters that may reach the durable first
}

func deadLettersOnExpiry(d store.Durable) bool { return d.Letters(store.Expired) && !d.Kind().Keyed() }

func (c candidate) asDeadLetter() amount {
	return amount{1, max(c.bytes, c.downstream.Bytes) + deadLetterOverhead}
}

// checkExpired checks the dead-letter targets of a message that has expired in d.
func (t *targetFilter) checkExpired(c candidate, p targetDecision, d store.Durable) targetDecision {
	if p.why != "" {
		return p
	}
	if _, known := t.deadLetterLimits[d.ID()]; !known {
		t.deadLetterLimits[d.ID()] = t.deadLetterLimitsOf(c, p.oldName, d)
	}
	p.deadLetter, p.deadLetterLimits = true, t.deadLetterLimits[d.ID()]
	target := deadLetterLabel(p.name, t.virtual)
	blocked := t.full[target] || slices.ContainsFunc(p.deadLetterLimits, func(r deadLetterLimit) bool {
		sum := t.reservedIn(r.key).plus(r.inFlight).plus(c.asDeadLetter())
		full := !r.free.holds(sum)
		if full {
			t.fullDeadLetterTargets = addSorted(t.fullDeadLetterTargets, r.label)
		}
		return full
	})
	if blocked {
		p.why, p.refuses, p.blockedBy, t.full[target] = whyFull, false, target, true
	}
	return p
}

// deadLetterLimitsOf returns the limits that the dead letters of d count against. The recovery does not know the routes of a virtual host.
// So a dead letter may reach any queue, unless the client has named the queues for d's old name.
func (t *targetFilter) deadLetterLimitsOf(c candidate, oldName string, d store.Durable) (limits []deadLetterLimit) {
	letters, ok := t.svc.Store(d.Rules().GetDeadLetter())
	if !ok {
		return nil
	}
	if !t.virtual {
		deadLetters, links := deadLettersBoundFor(t.svc, letters.ID()), cmp.Or(t.links.DeadLetterStores[letters.Name()], &linkCapacity{})
		for _, to := range letters.Discarding() {
			name, inFlight := targetLabel(to.Name(), false), deadLetters.plus(links.InFlight.of(to.Name()))
			limits = append(limits, deadLetterLimit{free: freeIn(to.Room()), key: qualifiedLabel(name, letters.Name()), label: name, inFlight: inFlight})
		}
		return append(limits, t.deadLetterLinkLimits(letters.Name())...)
	}
	n := d.Condemned().Len()
	inFlight := amount{n, n * c.asDeadLetter().Bytes}
	if pending, ok := t.svc.DurableByName(letters.ID(), realm.LettersDurable); ok && pending.Pending().Len() > 0 {
		_, bytes := letters.Size()
		inFlight = inFlight.plus(amount{pending.Pending().Len(), bytes + pending.Pending().Len()*deadLetterOverhead})
	}
	named, known := c.deadLetterRoutes[oldName]
	for _, to := range t.st.Discarding() {
		if to.ID() != d.ID() && (!known || containsQueue(named, to)) {
			name := targetLabel(to.Name(), true)
			limits = append(limits, deadLetterLimit{
				free: freeIn(to.Room()), key: qualifiedLabel(name, t.st.Name()), label: name,
				deadLetterStore: letters.ID(), lastID: uint64(letters.LastID()), inFlight: inFlight.plus(t.deadLetters().bufferedFor(to)),
			})
		}
	}
	return limits
}

// deadLetterLinkLimits returns the limits downstream of a dead-letter store. An unknown capacity counts as none.
func (t *targetFilter) deadLetterLinkLimits(letters string) (limits []deadLetterLimit) {
	links := t.links.DeadLetterStores[letters]
	if links == nil {
		return nil
	}
	for _, r := range links.Limits {
		if r.LastValue != nil { // a dead letter has a new origin
			r.WhyUnknown = r.Label + " would take their dead letters for its newest values; remove it, or give them up with --without"
		}
		if r.WhyUnknown != "" {
			r.Free = amount{}
			t.advise("expired messages of store %s wait, because %s", t.st.Name(), r.WhyUnknown)
		}
		limits = append(limits, deadLetterLimit{free: r.Free, key: r.Label, label: r.Label, inFlight: r.InFlight})
	}
	return limits
}
