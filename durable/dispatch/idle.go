package dispatch

import "github.com/perdure/perdure/message"

// nextDue is [Source.NextDue] without an upper bound, for ids at or above the cursor. It remembers in
// idle where it found nothing, until Ripe says otherwise. So it passes over a waiting message once,
// however often the messages before it become due.
func (d *Dispatcher) nextDue(from message.ID) (first message.ID, n uint64, ok bool) {
	if d.cursor > 0 {
		d.idle.clear(0, d.cursor-1)
	}
	for {
		until := lastID
		c, known := d.idle.find(from)
		if known && c.first <= from {
			from = c.last + 1
			continue
		}
		if known {
			until = c.first - 1
		}
		first, n, ok = d.src.NextDue(from, until)
		if !ok && known {
			first = c.first
		}
		if first > from {
			d.idle.add(span{first: from, last: first - 1})
		}
		if ok || !known {
			return first, n, ok
		}
		from = first
	}
}
