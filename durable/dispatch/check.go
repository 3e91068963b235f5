package dispatch

import (
	"fmt"
	"math"
	"slices"
)

// Check returns the first broken invariant of d, or nil. The caller must have told d of all changes of its Source.
// Its time grows with the unsettled messages: only tests and the simulator call it.
func (d *Dispatcher) Check() error {
	if err := d.claims.check(); err != nil {
		return fmt.Errorf("claims: %w", err)
	}
	if err := d.free.check(); err != nil {
		return fmt.Errorf("free: %w", err)
	}
	for i := range d.lanes {
		if err := d.checkLane(&d.lanes[i]); err != nil {
			return err
		}
	}
	var total [states]uint64
	heldBy := make([]uint64, len(d.subs))
	for _, list := range [...]*runs{&d.claims, &d.free} {
		for _, k := range list.chunks {
			for _, s := range k.spans[:k.n] {
				if err := d.checkSpan(s, list == &d.free); err != nil {
					return err
				}
				total[s.state] += s.size()
				if s.state == held {
					heldBy[s.slot] += s.size()
				}
			}
		}
	}
	if total != d.total {
		return fmt.Errorf("total counts what claims and free hold: it is %v, they hold %v", d.total, total)
	}
	if len(d.delays) > max(minSweep, d.sweepAt) {
		return fmt.Errorf("%d delays, to be swept at %d", len(d.delays), d.sweepAt)
	}
	return d.checkSubscribers(heldBy)
}

// checkLane looks for a due id that the cursor has passed, and that is in no place. No subscriber would ever get it.
func (d *Dispatcher) checkLane(l *lane) error {
	for at := l.withheld + 1; at < l.cursor; {
		id, _, ok := l.src.NextDue(at, l.cursor-1)
		if !ok {
			break
		}
		s, claimed := d.placeOf(id, lastID)
		if !claimed && s.state != returned {
			return fmt.Errorf("%d is pending, below the cursor %d, and nowhere", id, l.cursor)
		}
		at = s.last + 1
	}
	return nil
}

// checkSpan checks a span of the claims, or of the free ids.
func (d *Dispatcher) checkSpan(s span, free bool) error {
	switch {
	case (s.state == returned) != free:
		return fmt.Errorf("%+v is in the wrong list", s)
	case s.state == held && s.first < d.subs[s.slot].low:
		return fmt.Errorf("%+v is below the lowest that its holder has", s)
	case s.due != 0 && !slices.ContainsFunc(d.delays, func(e delay) bool { return e.due == s.due && e.first == s.first }):
		return fmt.Errorf("%+v would never return", s)
	case free:
		if c, ok := d.claims.find(s.first); ok && c.first <= s.last {
			return fmt.Errorf("%d is in two places", max(c.first, s.first))
		}
	}
	return nil
}

// checkSubscribers checks the slots, their credit and the ready heap. heldBy counts the claims of each slot.
func (d *Dispatcher) checkSubscribers(heldBy []uint64) error {
	var credit uint64
	room := int64(math.MinInt64)
	listed := make(map[int32]bool)
	for _, slot := range d.tight {
		if listed[slot] || !d.subs[slot].listed {
			return fmt.Errorf("slot %d is listed as tight twice or without knowing", slot)
		}
		listed[slot] = true
	}
	for slot := range d.subs {
		s := &d.subs[slot]
		if s.held != heldBy[slot] {
			return fmt.Errorf("subscriber %d counts %d held, holds %d", s.id, s.held, heldBy[slot])
		}
		if got, ok := d.slots[s.id]; s.attached && (!ok || got != int32(slot)) {
			return fmt.Errorf("subscriber %d is not found in slot %d", s.id, slot)
		}
		if !s.attached && (s.held > 0 || s.messages != 0) {
			return fmt.Errorf("vacant slot %d: %+v", slot, *s)
		}
		if want := s.open() && !s.tight; want != (s.at != nowhere) {
			return fmt.Errorf("subscriber %d ready: %t, in the heap at %d", s.id, want, s.at)
		}
		if s.at != nowhere && d.ready[s.at] != int32(slot) {
			return fmt.Errorf("subscriber %d is not at %d in the heap", s.id, s.at)
		}
		if s.tight {
			if !listed[int32(slot)] {
				return fmt.Errorf("subscriber %d is tight and not listed", s.id)
			}
			room = max(room, s.bytes)
		}
		credit += uint64(max(s.messages, 0))
	}
	for i := int32(1); int(i) < len(d.ready); i++ {
		if d.less(i, (i-1)/2) {
			return fmt.Errorf("the heap is out of order at %d", i)
		}
	}
	if room > d.room {
		return fmt.Errorf("a tight subscriber has room for %d bytes, %d were noted", room, d.room)
	}
	if credit != d.credit {
		return fmt.Errorf("counts %d messages of credit, has %d", d.credit, credit)
	}
	return nil
}

// check reports the first broken invariant of r.
func (r *runs) check() error {
	var prev *span
	for _, k := range r.chunks {
		if k.n == 0 || k.n > chunkSpans {
			return fmt.Errorf("a chunk of %d spans", k.n)
		}
		for i := range k.n {
			s := &k.spans[i]
			if s.first > s.last {
				return fmt.Errorf("empty span %+v", *s)
			}
			if prev != nil && prev.last >= s.first {
				return fmt.Errorf("%+v overlaps %+v", *prev, *s)
			}
			if prev != nil && prev.last+1 == s.first && prev.like(*s) {
				return fmt.Errorf("%+v and %+v are one span", *prev, *s)
			}
			prev = s
		}
	}
	return nil
}
