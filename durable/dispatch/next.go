package dispatch

import (
	"fmt"
	"math"

	"github.com/perdure/perdure/message"
)

// pass is the state of one call of Next.
type pass struct {
	head  span // the ids to hand out next; empty if first > last
	lane  int  // of the head, if that is new; the higher ones have nothing
	batch Batch
	size  int64 // bytes of one message of batch
	now   int64
	spans []Span // of all deliveries; reused by the next call

	// The delivery that is being filled, always the last of dst.
	open bool
	slot int32
	left int64 // messages it may still take
	from int   // in spans
}

// Next appends to dst everything that can be handed out at now, and returns it. now is
// the caller's monotonic time in ns. From then on the subscribers hold these messages,
// and their credit is reduced.
//
// For each subscriber, the deliveries are in the order in which they must arrive.
func (d *Dispatcher) Next(now int64, dst []Delivery) []Delivery {
	p := &d.pass
	p.now, d.recheck = now, 0
	d.expire(now)
	d.adjourn(now)
	d.beginTurns()
	if d.unbench(); !d.inLease() {
		dst = d.handOutAll(dst)
	}
	d.timeTrials(now)
	if len(d.benched) > 0 {
		d.recheck = now + recheckStep
	}
	return dst
}

// handOutAll appends the deliveries of one call of Next.
func (d *Dispatcher) handOutAll(dst []Delivery) []Delivery {
	p := &d.pass
	p.spans = p.spans[:0]
	p.head = span{first: 1, last: 0}
	p.batch, p.lane = Batch{}, len(d.lanes)-1
	if d.total[reserved] > 0 {
		dst = d.serveGroups(dst)
	}
	for len(d.ready) > 0 || len(d.tight) > 0 {
		if !d.findHead() {
			break
		}
		if d.groups != nil && d.reserveHead() {
			dst = d.serveGroups(dst)
			continue
		}
		d.enterBatch(dst)
		if patience := d.accused(); patience > 0 {
			if d.closeDelivery(dst); len(d.ready)+len(d.tight) == 0 {
				break // that delivery has used the last credit
			}
			var ok bool
			if dst, ok = d.tryHead(dst, patience); !ok {
				break
			}
			continue
		}
		room := d.fitting()
		if room == 0 {
			d.closeDelivery(dst)
			var ok bool
			if dst, ok = d.openDelivery(dst); !ok {
				break
			}
			room = d.fitting()
		}
		last := min(p.head.last, p.batch.Last(), p.head.first+message.ID(room)-1)
		d.handOut(&dst[len(dst)-1], last)
	}
	d.closeDelivery(dst)
	return dst
}

// findHead sets pass.head to the next run to hand out: returned ids come before new
// ones. It returns false if nothing may be handed out.
func (d *Dispatcher) findHead() bool {
	if d.pass.head.first <= d.pass.head.last {
		return true
	}
	if d.order.unsure() {
		return false
	}
	if d.ranked {
		return d.findRanked()
	}
	for {
		c, ok := d.free.find(0)
		if !ok {
			break
		}
		first, n, ok := d.src.NextRun(c.first)
		if !ok || first > c.last { // settled or removed without a call of Gone
			d.takeFree(c.first, c.last)
			continue
		}
		if first > c.first {
			d.takeFree(c.first, first-1)
		}
		c.first, c.last = first, min(c.last, lastOf(first, n))
		if d.pass.head = c; d.spareCondemned() {
			return true
		}
	}
	return d.findNew(&d.lanes[0])
}

// spareCondemned ends a head that was handed out before at its first condemned id. It reports whether ids are left. If
// the head begins with condemned ids, these lose their place: the record removes them, or calls Ripe.
func (d *Dispatcher) spareCondemned() bool {
	head := &d.pass.head
	first, n, ok := d.src.NextCondemned(head.first)
	switch {
	case !ok:
	case first > head.first:
		head.last = min(head.last, first-1)
	default:
		head.last = min(head.last, lastOf(first, n))
		d.takeHead(head.last)
		return false
	}
	return true
}

// findNew sets pass.head to the next run of ids in a lane that were never handed out.
func (d *Dispatcher) findNew(l *lane) bool {
	first, last, ok := d.seek(l)
	if last = min(last, l.src.Limit()); !ok || first > last || first <= l.withheld {
		return false
	}
	d.pass.head = span{first: first, last: last}
	return true
}

// seek returns the next run of due ids in a lane that are in no place, whatever the watermark allows.
func (d *Dispatcher) seek(l *lane) (first, last message.ID, ok bool) {
	for !l.done {
		first, n, ok := l.nextDue(max(l.cursor, l.skip))
		if l.skip, l.done = first, !ok; l.done {
			break
		}
		// Ids above the cursor may have a place already: subscribers have claimed or
		// acknowledged them, or they have failed.
		last := lastOf(first, n)
		if c, ok := d.claims.find(first); ok && c.first <= last {
			if c.first <= first {
				l.skip = c.last + 1
				if c.last <= l.src.Limit() { // ids that ripen below the cursor leave at once, and would pass a replay
					l.cursor = l.skip
				}
				continue
			}
			last = c.first - 1
		}
		return first, last, true
	}
	return 0, 0, false
}

// enterBatch sets pass.batch to the batch of the head. A delivery has messages of one
// batch only, in ascending order. So a lower level may need a delivery of its own.
func (d *Dispatcher) enterBatch(dst []Delivery) {
	p := &d.pass
	if id := p.head.first; p.batch.Count == 0 || id < p.batch.First || id > p.batch.Last() {
		d.closeDelivery(dst)
		b, ok := d.src.Batch(id)
		if !ok || b.Count == 0 || id < b.First || id > b.Last() {
			// Skipping the message would lose it, and waiting would never end.
			panic(fmt.Sprintf("dispatch: %v is pending but no batch holds it", id))
		}
		p.batch, p.size = b, int64(b.MessageBytes())
	} else if n := len(p.spans); p.open && n > p.from && id < p.spans[n-1].Last {
		d.closeDelivery(dst)
	}
}

// fitting returns how many messages of the batch the open delivery can still take.
func (d *Dispatcher) fitting() int64 {
	if !d.pass.open {
		return 0
	}
	return min(d.pass.left, d.subs[d.pass.slot].fits(d.pass.size))
}

// openDelivery begins a delivery to the next subscriber in turn. It returns false if no
// subscriber has room for even one message of the batch.
func (d *Dispatcher) openDelivery(dst []Delivery) ([]Delivery, bool) {
	slot, ok := d.inTurn(d.pass.size)
	if !ok {
		return dst, false
	}
	return d.openFor(dst, slot), true
}

// openFor begins a delivery to a subscriber.
func (d *Dispatcher) openFor(dst []Delivery, slot int32) []Delivery {
	p, s := &d.pass, &d.subs[slot]
	p.open, p.slot, p.left, p.from = true, slot, math.MaxInt64, len(p.spans)
	if len(d.ready) > 1 {
		// Other subscribers are waiting, so one must not get all of a large batch.
		if p.left = max(1, s.window/2); s.deals && d.deal() {
			p.left = 1
		}
	}
	d.serves++
	s.served = d.serves
	return append(dst, Delivery{Sub: s.id, Batch: p.batch})
}

// closeDelivery ends the open delivery, if any.
func (d *Dispatcher) closeDelivery(dst []Delivery) {
	p := &d.pass
	if !p.open {
		return
	}
	p.open = false
	dst[len(dst)-1].Spans = p.spans[p.from:len(p.spans):len(p.spans)]
	d.rank(p.slot)
}

// handOut moves the head's ids up to last into the open delivery.
func (d *Dispatcher) handOut(to *Delivery, last message.ID) {
	p := &d.pass
	s := &d.subs[p.slot]
	c := span{first: p.head.first, last: last, slot: p.slot, due: d.due(s, p.now), ended: p.head.ended, state: held}
	fresh := d.takeHead(last)
	d.addClaim(c)

	n := int64(c.size())
	p.left -= n
	d.burst.left -= n
	if s.group != nowhere {
		d.own(c, s.group)
	}
	if d.addCredit(s, -n); s.seat != nil {
		s.seat.use(n)
	}
	s.bytes, s.asks = s.bytes-n*p.size, false
	to.Messages += uint64(n)
	to.Bytes += uint64(n * p.size)
	to.Counted = to.Counted || c.ended > 0 || d.src.Counted(c.first, c.last)
	if k := len(p.spans); k > p.from && p.spans[k-1].Last+1 == c.first && p.spans[k-1].Ended == uint32(c.ended) && p.spans[k-1].New == fresh {
		p.spans[k-1].Last = c.last
		return
	}
	p.spans = append(p.spans, Span{First: c.first, Last: c.last, Ended: uint32(c.ended), New: fresh})
}

// takeHead takes the ids of the head up to last from their place. It reports what Span.New says of them.
func (d *Dispatcher) takeHead(last message.ID) (fresh bool) {
	head := &d.pass.head
	switch head.state {
	case returned:
		d.takeFree(head.first, last)
	case reserved:
		d.takeClaim(head.first, last)
	default:
		l := &d.lanes[d.pass.lane]
		fresh = d.ranked && head.first > l.top
		l.cursor, l.top = last+1, max(l.top, last)
	}
	head.first = last + 1
	return fresh
}

// lastOf is the last of n ids from first on.
func lastOf(first message.ID, n uint64) message.ID {
	if n == 0 {
		return first
	}
	if n-1 > uint64(lastID-first) {
		return lastID
	}
	return first + message.ID(n-1)
}
