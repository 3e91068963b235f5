package dispatch

import "github.com/perdure/perdure/message"

// TimeoutStep is the grain of the time in which a subscriber must settle a message, in ns.
// Messages that are handed out within one step stay one run.
const TimeoutStep = 100_000_000

// Hold as the time of a nack leaves the delay to the record; see Nack.
const Hold int64 = -1

// Rules say what a Dispatcher does with deliveries that take long or fail.
type Rules struct {
	// Timeout is how long a subscriber may hold a message, in ns; 0 is for ever.
	Timeout int64
	// Backoff means that the record decides when a message whose delivery failed is delivered
	// again. It then stays with the Dispatcher until the caller calls Recorded.
	Backoff bool
	// Patience is how long the trials after a loss may take together, in ns; with 0 there are no trials.
	Patience int64
	// Paced keeps the watermark close ahead of slow subscribers.
	Paced bool
	// Hasty hands out the messages of a lease before the record has its end. That is a bug, which a simulation plants to show
	// that it would notice.
	Hasty bool
}

// Follow sets the rules. They apply to what happens from now on.
func (d *Dispatcher) Follow(r Rules) { d.rules = r }

// timeoutAt rounds a time up to a multiple of TimeoutStep.
func timeoutAt(t int64) int64 { return (t + TimeoutStep - 1) / TimeoutStep * TimeoutStep }

// due returns when s must settle a message that it gets now, in its own clock; 0 is never.
func (d *Dispatcher) due(s *subscriber, now int64) int64 {
	if s.take || d.rules.Timeout <= 0 {
		return 0
	}
	return s.clock.dueAt(now+d.rules.Timeout, now)
}

// fail ends the delivery of c without success.
func (d *Dispatcher) fail(c span) {
	if d.rules.Backoff {
		d.await(c, endedMore(c.ended))
	} else {
		d.giveBack(c)
	}
	d.fails(c.first, c.last, endedMore(c.ended))
}

// await keeps messages that a subscriber has held, until Recorded is called.
func (d *Dispatcher) await(c span, ended uint16) {
	d.ending = d.ending || d.kind == Standard && d.subs[c.slot].lease
	d.addClaim(span{first: c.first, last: c.last, state: delayed, ended: ended})
}

// overdue fails a delivery whose time has passed. Its holder may still work on it, and name it to the next leader.
func (d *Dispatcher) overdue(c span) {
	d.await(c, endedMore(c.ended))
	d.fails(c.first, c.last, endedMore(c.ended))
	d.late = appendRun(d.late, 0, c.first, c.last)
}

// Recorded tells the Dispatcher that a hold of the ids from first to last was applied. From now on
// the record says when they are delivered again.
func (d *Dispatcher) Recorded(first, last message.ID) {
	d.claims.each(first, last, func(c span) {
		switch {
		case c.state == delayed && c.due == 0:
			d.takeClaim(c.first, c.last)
		case c.state == parked:
			d.countRecorded(c)
		}
	})
	d.Ripe(first, last)
}

// Ripe tells the Dispatcher that ids from first to last may be delivered that [Source.NextDue] did
// not return before.
func (d *Dispatcher) Ripe(first, last message.ID) {
	last = min(last, lastID)
	d.order.appear(first, last)
	for i := range d.lanes {
		d.ripen(&d.lanes[i], first, last)
	}
	if d.ranked { // they may have returned while they were condemned, and in no level
		d.free.each(first, last, func(c span) { d.sortBack(c.first, c.last) })
	}
}

// ripen is Ripe for the ids of one lane.
func (d *Dispatcher) ripen(l *lane, first, last message.ID) {
	l.idle.clear(first, last)
	if d.holdsBack && first <= l.withheld {
		l.cursor = min(l.cursor, first) // the lane waits for them
	}
	if last >= l.cursor {
		l.skip, l.done = min(l.skip, first), false
	}
	for at := max(first, l.withheld+1); at <= last && at < l.cursor; {
		until := min(last, l.cursor-1)
		id, n, ok := l.src.NextDue(at, until)
		if !ok {
			return
		}
		at = min(lastOf(id, n), until) + 1
		d.reveal(id, at-1)
	}
}

// reveal makes those of the ids available that are in no place.
func (d *Dispatcher) reveal(first, last message.ID) {
	for first <= last {
		end := last
		claim, claimed := d.claims.find(first)
		free, returned := d.free.find(first)
		switch {
		case claimed && claim.first <= first:
			first = claim.last + 1
			continue
		case returned && free.first <= first:
			first = free.last + 1
			continue
		}
		if claimed {
			end = min(end, claim.first-1)
		}
		if returned {
			end = min(end, free.first-1)
		}
		d.addFree(span{first: first, last: end})
		first = end + 1
	}
}

// Overdue appends to dst the ids that subscribers did not settle in time, and forgets them. The
// last call of Next has ended these deliveries. The caller proposes their hold, and calls Recorded.
func (d *Dispatcher) Overdue(dst []Range) []Range {
	dst = append(dst, d.late...)
	d.late = d.late[:0]
	return dst
}

// Release gives back the ids from first to last that sub holds, as if they had never been handed
// out: no delivery is counted. The result is as for Nack.
func (d *Dispatcher) Release(sub uint64, first, last message.ID) Verdict {
	return d.each(sub, first, last, func(c span) {
		d.trials.acquit(c.first, c.last)
		d.setFree(c)
		d.disown(c.first, c.last, func(o span) bool { return o.state == firstDelivery })
	})
}

// Extend gives sub more time to settle the ids from first to last that it holds: until a time in
// the clock of Next, as now is. It changes nothing if the subscriber has for ever. The result is as for Nack.
func (d *Dispatcher) Extend(sub uint64, first, last message.ID, now, until int64) Verdict {
	return d.each(sub, first, last, func(c span) {
		if s := &d.subs[c.slot]; c.due != 0 || s.lease {
			c.due, s.term = s.clock.dueAt(until, now), until-s.client.heard
		}
		d.addClaim(c)
	})
}

// each takes the ids from first to last that sub holds, and calls f with them.
func (d *Dispatcher) each(sub uint64, first, last message.ID, f func(span)) Verdict {
	slot, ok := d.slots[sub]
	if !ok {
		return NotOwner
	}
	verdict := OK
	last = min(last, lastID)
	for at := first; at <= last; {
		c, ok := d.claims.findIn(held, at, last)
		if !ok {
			break
		}
		start, end := max(c.first, at), min(c.last, last)
		at = end + 1
		if c.slot != slot {
			verdict = NotOwner
			continue
		}
		c, _ = d.takeClaim(start, end)
		f(c)
	}
	d.rank(slot)
	return verdict
}
