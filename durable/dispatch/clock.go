package dispatch

// Clock is the time of one stream, in which its subscriber or its leases must settle their messages. A nil Clock shows the time of Next.
//
// A stream may wait for memory after Next has handed out a message. A timeout would then fail a delivery that no program has seen,
// and could make the message a dead letter.
//
// Invariant: the clock stands still while the stream waits for a server. A held span has its due in the clock of its holder.
//
// For example, a lease of 30 s begins, and its stream waits 40 s for room. The lease then ends 70 s after its beginning.
type Clock struct {
	waits int   // that have begun and not ended
	since int64 // when the first of them began
	stood int64 // before that, in all
}

// Wait begins or ends a wait. Waits may overlap. now is as in Next.
func (c *Clock) Wait(begins bool, now int64) {
	c.stood, c.since = c.lag(now), now
	if begins {
		c.waits++
	} else {
		c.waits--
	}
}

// lag returns how far the clock is behind the time of Next.
func (c *Clock) lag(now int64) int64 {
	switch {
	case c == nil:
		return 0
	case c.waits == 0:
		return c.stood
	}
	return c.stood + max(0, now-c.since)
}

// dueAt returns the due of a span that must be settled at a time of Next, unless the clock stops from now on.
func (c *Clock) dueAt(t, now int64) int64 { return timeoutAt(max(1, t-c.lag(now))) }

// SetClock gives a subscriber or a take the clock of its stream. Call it before the subscriber holds messages.
func (d *Dispatcher) SetClock(sub uint64, c *Clock) {
	slot, ok := d.slots[sub]
	if ok {
		d.subs[slot].clock = c
	}
}

// returnsAt returns when a span with a due returns at the earliest, in the time of Next.
func (d *Dispatcher) returnsAt(c span, now int64) int64 {
	if c.state != held {
		return c.due
	}
	clock := d.subs[c.slot].clock
	at := c.due + clock.lag(now)
	if clock != nil && clock.waits > 0 {
		return timeoutAt(at) // so a span with little time left does not wake the group all the time
	}
	return at
}
