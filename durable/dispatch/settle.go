package dispatch

import "github.com/perdure/perdure/message"

// Verdict is the result of an acknowledgement or a nack.
type Verdict uint8

const (
	OK       Verdict = iota // accepted completely, or without effect
	NotOwner                // some of the messages do not belong to the subscriber; the others were accepted
)

// Ack accepts a subscriber's acknowledgement of the ids from first to last. Accepted
// ids leave the subscriber's window and are not handed out again. Ack appends them to
// dst in ascending order. The caller proposes their settlement, and calls Gone when it
// was applied.
//
// After a change of leader, no subscriber holds the messages that none has claimed. Ack then accepts
// them from any attached subscriber. Ids above the watermark were never delivered, so
// for them the result is NotOwner. Ids that are already being settled are appended
// again, so that the caller can wait for that settlement. Ids that are not pending are
// OK and are not appended. The same holds for rejected ids, which must become dead letters.
//
// The result is NotOwner if another subscriber holds some of the ids, which then stay
// with it. It is also NotOwner if sub is not attached, because it was replaced or timed
// out.
func (d *Dispatcher) Ack(sub uint64, first, last message.ID, dst []Range) ([]Range, Verdict) {
	slot, ok := d.slots[sub]
	if !ok {
		return dst, NotOwner
	}
	d.subs[slot].client.lost = false
	dst, verdict := d.ack(slot, first, last, dst)
	d.rank(slot)
	return dst, verdict
}

// ack is Ack for the subscriber in a slot, which may be nowhere.
func (d *Dispatcher) ack(slot int32, first, last message.ID, dst []Range) ([]Range, Verdict) {
	verdict, from := OK, len(dst)
	last = min(last, lastID)
	for at := first; at <= last; {
		c, ok := d.claims.find(at)
		if !ok || c.first > at {
			end := last
			if ok {
				end = min(end, c.first-1)
			}
			var v Verdict
			dst, v = d.ackUnclaimed(at, end, dst, from)
			verdict = max(verdict, v)
			at = end + 1
			continue
		}
		end := min(c.last, last)
		switch {
		case c.state == held && c.slot != slot:
			verdict = NotOwner
		case c.rejected:
		case c.state == settling:
			dst = appendRun(dst, from, at, end)
		default:
			d.takeClaim(at, end)
			d.addClaim(span{first: at, last: end, state: settling})
			dst = appendRun(dst, from, at, end)
		}
		at = end + 1
	}
	return dst, verdict
}

// ackUnclaimed accepts the pending ids in a range that no subscriber holds.
func (d *Dispatcher) ackUnclaimed(first, last message.ID, dst []Range, from int) ([]Range, Verdict) {
	for at := first; at <= last; {
		id, n, ok := d.src.NextRun(at)
		if !ok || id > last {
			break
		}
		end := min(last, lastOf(id, n))
		if w := d.src.Watermark(); end > w {
			if id > w {
				return dst, NotOwner
			}
			end = w
		}
		d.takeFree(id, end)
		d.addClaim(span{first: id, last: end, state: settling})
		dst = appendRun(dst, from, id, end)
		at = end + 1
	}
	return dst, OK
}

// Nack gives back the ids from first to last that sub holds, for redelivery. They are
// handed out next or, if notBefore is not 0, at that time, in the clock of Next. Nack
// appends them to dst in ascending order. The caller proposes their release, and calls
// Released when it was applied. With notBefore [Hold], or if the durable has a back-off, it
// proposes a hold instead, and calls Recorded.
//
// The result is NotOwner if another subscriber holds some of the ids, or if sub is not
// attached. Ids that no subscriber holds are not changed.
//
// Times are rounded up to a multiple of DelayStep, so that many nacks with the same
// delay need few runs.
func (d *Dispatcher) Nack(sub uint64, first, last message.ID, notBefore int64, dst []Range) ([]Range, Verdict) {
	from := len(dst)
	verdict := d.each(sub, first, last, func(c span) {
		d.trials.acquit(c.first, c.last)
		switch {
		case notBefore > 0:
			d.addClaim(span{first: c.first, last: c.last, state: delayed, due: roundUp(notBefore), ended: endedMore(c.ended)})
			d.fails(c.first, c.last, endedMore(c.ended))
		case notBefore == Hold:
			d.await(c, endedMore(c.ended))
			d.fails(c.first, c.last, endedMore(c.ended))
		default:
			d.fail(c)
		}
		dst = appendRun(dst, from, c.first, c.last)
	})
	return dst, verdict
}

// Recall takes back the messages that a subscriber holds, as if they had never been
// handed out: they can be handed out again, and no delivery is released or counted.
// Recall does not return credit; a subscriber grants it when it has finished with its copies.
func (d *Dispatcher) Recall(sub uint64) {
	if slot, ok := d.slots[sub]; ok {
		d.eachHeld(slot, func(c span) { d.setFree(c) })
	}
}

// Gone removes the ids from first to last: their settlement was applied, or they were
// removed (a limit, a time to live, a purge). Gone does not return credit; the
// subscriber that held them grants it when it has finished with them.
func (d *Dispatcher) Gone(first, last message.ID) {
	for {
		c, ok := d.takeClaim(first, last)
		if !ok {
			break
		}
		if c.state == held {
			d.rank(c.slot)
		}
	}
	d.takeFree(first, last)
	d.trials.acquit(first, last)
	d.trials.losses.clear(first, last)
	if d.groups != nil {
		d.forgetOwners(first, last)
	}
	if d.order != nil {
		d.passTurns(first, last)
	}
}

// Released tells the Dispatcher that one release of the ids from first to last was
// applied, so the record's counts now include it.
func (d *Dispatcher) Released(first, last message.ID) {
	d.free.each(first, last, func(c span) {
		if c.ended > 0 {
			d.takeFree(c.first, c.last)
			c.ended--
			d.addFree(c)
		}
	})
	d.claims.each(first, last, d.countRecorded)
}

// countRecorded notes that the record contains one more of the ended deliveries of a claim.
func (d *Dispatcher) countRecorded(c span) {
	if c.ended > 0 {
		d.takeClaim(c.first, c.last)
		c.ended--
		d.addClaim(c)
	}
}
