package dispatch

import (
	"math"

	"github.com/perdure/perdure/message"
)

// A new Dispatcher does not know which messages the subscribers of an earlier one still have. So the
// caller withholds all that may have been delivered. Subscribers that return claim theirs. When all
// have returned, or the caller waits no longer, it reopens the rest.

// Held names messages that a returning subscriber has, and how many of their deliveries had failed
// when it got them.
type Held struct {
	Range
	Failed uint32
}

// Withhold keeps a new Dispatcher from handing out the ids up to last, unless a subscriber claims them and gives them back.
// Later messages, and those of lower levels, wait behind them until Bypass. With an order of keys, only the later messages
// of their keys wait.
func (d *Dispatcher) Withhold(last message.ID) {
	d.withheld, d.holdsBack = min(last, lastID), true
	for i := range d.lanes {
		l := &d.lanes[i]
		l.withheld = d.withheld
		if l.level != nil {
			l.withheld = min(d.withheld, l.level.Delivered())
		}
	}
	if d.order != nil {
		d.Bypass()
	}
}

// Bypass lets other messages pass the withheld ones.
func (d *Dispatcher) Bypass() {
	d.holdsBack = false
	for i := range d.lanes {
		l := &d.lanes[i]
		l.cursor = max(l.cursor, l.withheld+1)
	}
}

// HoldsBack reports whether other messages may not pass the withheld ones.
func (d *Dispatcher) HoldsBack() bool { return d.holdsBack }

// Stalled reports whether the next new message is withheld, and no other one may pass it.
func (d *Dispatcher) Stalled() bool {
	for i := len(d.lanes) - 1; i >= 0 && d.holdsBack; i-- {
		if first, _, ok := d.seek(&d.lanes[i]); ok {
			return first <= d.lanes[i].withheld
		}
	}
	return false
}

// Withheld returns the id up to which subscribers of an earlier Dispatcher may hold messages, or 0.
func (d *Dispatcher) Withheld() message.ID { return d.withheld }

// Reopen hands out what Withhold has kept and no subscriber has claimed.
func (d *Dispatcher) Reopen() {
	d.withheld, d.holdsBack = 0, false
	for i := range d.lanes {
		l := &d.lanes[i]
		l.withheld, l.cursor, l.skip, l.done = 0, 0, 0, false
	}
}

// Claim makes sub hold the messages of h again, and returns how many it holds by that. It leaves out
// those that are not pending, those that have another holder, and those with a further failed
// delivery: the subscriber's own delivery has ended then. Claim uses no credit. now is as in Next.
func (d *Dispatcher) Claim(sub uint64, h Held, now int64) (claimed uint64) {
	slot, ok := d.slots[sub]
	if !ok {
		return 0
	}
	d.summonAll()
	before, last := d.subs[slot].held, min(h.Last, d.src.Watermark(), lastID)
	for at := h.First; at <= last; {
		first, n, ok := d.src.NextRun(at)
		if !ok || first > last {
			break
		}
		c, taken := d.placeOf(first, min(last, lastOf(first, n)))
		if !taken {
			c, taken = d.unfailed(c, h.Failed)
		}
		if at = c.last + 1; !taken {
			d.takeFree(c.first, c.last)
			d.trials.acquit(c.first, c.last)
			d.addClaim(span{first: c.first, last: c.last, slot: slot, due: d.due(&d.subs[slot], now), ended: c.ended, state: held})
			d.order.claim(c.first, c.last)
		}
	}
	d.rank(slot)
	return d.subs[slot].held - before
}

// placeOf returns the first of the ids that are in one place, and reports whether they are among the claims.
func (d *Dispatcher) placeOf(first, last message.ID) (c span, claimed bool) {
	for _, place := range []*runs{&d.claims, &d.free} {
		switch c, ok := place.find(first); {
		case !ok:
		case c.first <= first:
			c.first, c.last = first, min(c.last, last)
			return c, place == &d.claims
		default:
			last = min(last, c.first-1)
		}
	}
	return span{first: first, last: last}, false
}

// unfailed returns the first ids of c of which at most n deliveries have failed. If c does not begin
// with such an id, it returns those to pass over, and true.
func (d *Dispatcher) unfailed(c span, n uint32) (_ span, failed bool) {
	switch {
	case n == math.MaxUint32:
		return c, false
	case uint32(c.ended) > n:
		return c, true
	}
	id, ok := d.src.Failed(c.first, c.last, n+1-uint32(c.ended))
	if ok {
		c.last = max(c.first, id-1)
	}
	return c, ok && id == c.first
}

// Pause hands nothing more to a subscriber, or ends that. The subscriber keeps its messages and its credit.
func (d *Dispatcher) Pause(sub uint64, paused bool) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].paused = paused
		d.rank(slot)
	}
}
