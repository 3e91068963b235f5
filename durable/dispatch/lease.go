package dispatch

import (
	"math"

	"github.com/perdure/perdure/message"
)

// A take is a subscriber that is served once. Then it becomes a lease: it has no credit, keeps its messages
// until a time of its own, and leaves the Dispatcher with the last of them. Everything else treats it as any
// other subscriber, so takes and streams share keys, failures and limits. A standard durable hands out
// nothing while it has a lease.
//
// A message changes its holder only after the record has the end of the earlier hold. Otherwise the next leader
// would find it in the lease, while a subscriber has it.

// AttachTake is Attach for a take. The rules do not time its messages. It keeps its turn until it is full, so
// that its ids are few runs, and few other takes wake.
func (d *Dispatcher) AttachTake(sub uint64, credit Credit) error {
	err := d.Attach(sub, credit)
	if err == nil {
		s := &d.subs[d.slots[sub]]
		s.take, s.burst, s.window = true, s.messages, 2*s.messages // a turn has at most half of the window
		s.client.takes++
	}
	return err
}

// Lend turns a take that Next has served into a lease. The lease does not end before Start is called.
func (d *Dispatcher) Lend(sub uint64) {
	slot := d.slots[sub]
	s := &d.subs[slot]
	d.credit -= uint64(s.messages)
	s.messages, s.bytes, s.lease = 0, 0, true
	s.client.takes--
	s.client.heard = d.pass.now // it has waited until now
	d.leases++
	d.rank(slot)
}

// Restore tells a new Dispatcher that a lease has messages, as Lend has done for an earlier one. Call it and
// RestoreParked with ascending ids.
func (d *Dispatcher) Restore(lease uint64, r Range) {
	if !d.Has(lease) {
		s := &d.subs[d.occupy(lease)]
		s.take, s.lease, s.client.vague = true, true, true
		d.leases++
	}
	d.Claim(lease, Held{Range: r, Failed: math.MaxUint32}, 0)
	if from := d.lanes[0].cursor; d.kind == Standard && from <= r.Last {
		// Returned ids come before new ones. So the lower ids count as returned, too, and keep their place.
		d.lanes[0].cursor = r.Last + 1
		d.Ripe(from, r.Last)
	}
}

// RestoreParked tells a new Dispatcher that messages were rejected.
func (d *Dispatcher) RestoreParked(r Range) {
	for r := range runsOf(d.src.NextRun, r.First, r.Last) {
		for r.First <= r.Last {
			c, claimed := d.placeOf(r.First, r.Last)
			if r.First = c.last + 1; !claimed {
				d.takeFree(c.first, c.last)
				d.addClaim(span{first: c.first, last: c.last, ended: c.ended, state: parked})
			}
		}
	}
	d.markRejected(r)
}

// Start lets a lease run for a time, for those of its messages that have no end yet. now is as in Next.
func (d *Dispatcher) Start(lease uint64, r Range, now, term int64) {
	d.each(lease, r.First, r.Last, func(c span) {
		if s := &d.subs[c.slot]; c.due == 0 {
			c.due, s.term = s.clock.dueAt(now+term, now), term
		}
		d.addClaim(c)
	})
}

// Has reports whether a subscriber, a take or a lease has this number.
func (d *Dispatcher) Has(sub uint64) bool {
	_, ok := d.slots[sub]
	return ok
}

// Leases returns how many leases hold messages.
func (d *Dispatcher) Leases() int { return d.leases }

// Lapsed returns the ids whose leases the last call of Next has ended, and forgets them. [Dispatcher.Overdue] has the failed
// ones too. The excused ones have become suspects instead. They wait for Recorded, as after Return. last is the
// highest of these, or 0.
func (d *Dispatcher) Lapsed() (failed, excused []Range, last message.ID) {
	failed, excused = d.lapsed, d.excused
	d.lapsed, d.excused = nil, nil
	for _, r := range excused {
		last = max(last, r.Last)
	}
	return failed, excused, last
}

// lapse ends the lease of messages whose time has passed.
func (d *Dispatcher) lapse(c span, now int64) {
	s := &d.subs[c.slot]
	gone := s.gone(now)
	excused := gone && (s.client.several() || s.client.vague && d.most > 0)
	d.takeClaim(c.first, c.last)
	if gone {
		d.renewTrials()
	}
	if excused {
		d.trials.accuse(c.first, c.last)
		d.await(c, c.ended)
		d.excused = appendRun(d.excused, 0, c.first, c.last)
		return
	}
	if !gone {
		d.trials.acquit(c.first, c.last)
	}
	d.overdue(c)
	d.lapsed = appendRun(d.lapsed, 0, c.first, c.last)
}

// inLease reports whether a standard durable must hand out nothing, because it has a lease, or its record may have one.
// A shared one only waits until the record has the messages of an abandoned lease; with priorities, all that a lease gives back.
func (d *Dispatcher) inLease() bool {
	if d.ending {
		d.ending = false
		d.claims.each(0, lastID, func(c span) { d.ending = d.ending || c.state == delayed && c.due == 0 })
	}
	return d.kind == Standard && d.leases > 0 || d.ending
}

// Blocked reports whether messages wait for the watermark that WantWatermark has asked for.
// They also wait behind withheld ones.
func (d *Dispatcher) Blocked() bool {
	l := d.current()
	return (d.ranked || d.kind == Shared) && d.ending || l != nil && l.asked > l.src.Limit() || d.Stalled()
}

// Standing says what a lease may do with messages.
type Standing uint8

const (
	Leased  Standing = iota // the lease holds them
	Foreign                 // a subscriber or another lease holds them, or they were never delivered
	Loose                   // they are pending, and have no holder
	Over                    // they are settled, or have failed for good
)

// Standing returns the standing of the first id of r, and the last id up to which it is the same.
func (d *Dispatcher) Standing(lease uint64, r Range) (Standing, message.ID) {
	c, claimed := d.placeOf(r.First, min(r.Last, lastID))
	switch {
	case claimed && c.state == held && d.subs[c.slot].id == lease:
		return Leased, c.last
	case claimed && c.state == held:
		return Foreign, c.last
	case claimed && (c.state == settling || c.state == parked):
		return Over, c.last
	}
	switch first, n, ok := d.src.NextRun(c.first); {
	case !ok || first > c.last:
		return Over, c.last
	case first > c.first:
		return Over, first - 1
	case first > d.src.Watermark():
		return Foreign, min(c.last, lastOf(first, n))
	default:
		return Loose, min(c.last, lastOf(first, n), d.src.Watermark())
	}
}

// AckLeased is Ack for a lease, which may have ended.
func (d *Dispatcher) AckLeased(lease uint64, r Range, dst []Range) []Range {
	if d.Has(lease) {
		dst, _ = d.Ack(lease, r.First, r.Last, dst)
	} else {
		dst, _ = d.ack(nowhere, r.First, r.Last, dst)
	}
	return dst
}

// Return is Release for a lease, and appends the ids to dst. They then wait for Recorded.
func (d *Dispatcher) Return(lease uint64, r Range, dst []Range) []Range {
	slot, ok := d.slots[lease]
	if !ok {
		return dst
	}
	from := len(dst)
	back := func(c span) {
		d.ending = d.ending || d.ranked || r == All // a client may have lost its answer, and ask again: nothing may pass these messages
		d.await(c, c.ended)
		dst = appendRun(dst, from, c.first, c.last)
	}
	if r == All {
		d.eachHeld(slot, back)
	} else {
		d.each(lease, r.First, r.Last, back)
	}
	return dst
}

// All is the run of all ids.
var All = Range{0, lastID}
