package dispatch

import "github.com/perdure/perdure/message"

// A message fails when a subscriber rejects it, or when as many of its deliveries have failed as
// the durable allows. The Dispatcher then parks it: nobody gets it, and it holds up no other
// message. The caller removes it from the record, and calls Gone.
//
// Every delivery that fails ends in fails, and a new Dispatcher looks through the record once. So
// no message that could be handed out has reached the limit.

// LimitDeliveries sets how many deliveries of a message may fail; 0 is no limit. It parks the
// messages that have reached the limit already.
func (d *Dispatcher) LimitDeliveries(n uint32) {
	if d.most == n {
		return
	}
	if d.most = n; n == 0 {
		return
	}
	d.summonAll()
	d.free.each(0, lastID, func(c span) { d.fails(c.first, c.last, c.ended) })
	d.claims.each(0, lastID, func(c span) {
		if c.state == delayed {
			d.fails(c.first, c.last, c.ended)
		}
	})
	for at := message.ID(0); ; { // also below the cursor: a message that waits in the record is in no place
		id, ok := d.src.Failed(at, lastID, n)
		if !ok {
			break
		}
		at = id + 1
		if !d.claims.has(id) {
			d.addClaim(span{first: id, last: id, state: parked})
		}
	}
}

// fails parks those messages from first to last that have had too many failed deliveries. The
// record does not contain the last ones yet; ended is their number. No subscriber holds the
// messages.
func (d *Dispatcher) fails(first, last message.ID, ended uint16) {
	switch {
	case d.most == 0:
		return
	case uint32(ended) >= d.most:
		d.park(first, last)
		return
	}
	for first <= last {
		id, ok := d.src.Failed(first, last, d.most-uint32(ended))
		if !ok {
			return
		}
		d.park(id, id)
		first = id + 1
	}
}

// park parks returned and delayed messages.
func (d *Dispatcher) park(first, last message.ID) {
	d.free.each(first, last, func(c span) {
		d.takeFree(c.first, c.last)
		d.addClaim(span{first: c.first, last: c.last, ended: c.ended, state: parked})
	})
	d.claims.each(first, last, func(c span) {
		if c.state == delayed {
			d.takeClaim(c.first, c.last)
			d.addClaim(span{first: c.first, last: c.last, ended: c.ended, state: parked})
		}
	})
}

// Reject gives back messages as Nack does, and parks them.
func (d *Dispatcher) Reject(sub uint64, first, last message.ID, dst []Range) ([]Range, Verdict) {
	from := len(dst)
	dst, verdict := d.Nack(sub, first, last, 0, dst)
	for _, r := range dst[from:] {
		d.park(r.First, r.Last)
		d.markRejected(r)
	}
	return dst, verdict
}

// markRejected notes why messages are parked.
func (d *Dispatcher) markRejected(r Range) {
	d.claims.each(r.First, r.Last, func(c span) {
		if c.state == parked && !c.rejected {
			d.takeClaim(c.first, c.last)
			c.rejected = true
			d.addClaim(c)
		}
	})
}

// Parked appends to dst the first parked messages at or above from, at most n. Span.Ended is the
// number of failed deliveries that the record does not contain yet.
func (d *Dispatcher) Parked(from message.ID, n uint64, dst []Span) []Span {
	for n > 0 && d.total[parked] > 0 {
		c, ok := d.claims.findIn(parked, from, lastID)
		if !ok {
			break
		}
		c.first = max(c.first, from)
		c.last = min(c.last, lastOf(c.first, n))
		from, n = c.last+1, n-c.size()
		dst = append(dst, Span{First: c.first, Last: c.last, Ended: uint32(c.ended)})
	}
	return dst
}

// Failures returns how many messages are parked.
func (d *Dispatcher) Failures() uint64 { return d.total[parked] }

// Unpark makes parked messages available again, unless they were rejected.
func (d *Dispatcher) Unpark(first, last message.ID) {
	d.claims.each(first, last, func(c span) {
		if c.state != parked || c.rejected {
			return
		}
		d.takeClaim(c.first, c.last)
		if d.order != nil {
			d.Ripe(c.first, c.last) // it may have to wait for its turn
		} else {
			d.setFree(c)
		}
	})
}

// Rejections returns how many of the parked messages were rejected.
func (d *Dispatcher) Rejections() (n uint64) {
	for c, ok := d.claims.findIn(parked, 0, lastID); ok; c, ok = d.claims.findIn(parked, c.last+1, lastID) {
		if c.rejected {
			n += c.size()
		}
	}
	return n
}
