package dispatch

import "github.com/perdure/perdure/message"

// nextDue is [Source.NextDue] without an upper bound, for ids at or above the cursor. It remembers in
// idle where it found nothing, until Ripe says otherwise. So it passes over a waiting message once,
// however often the messages before it become due.
func (l *lane) nextDue(from message.ID) (first message.ID, n uint64, ok bool) {
	if l.cursor > 0 {
		l.idle.clear(0, l.cursor-1)
	}
	for {
		until := lastID
		c, known := l.idle.find(from)
		if known && c.first <= from {
			from = c.last + 1
			continue
		}
		if known {
			until = c.first - 1
		}
		first, n, ok = l.src.NextDue(from, until)
		if !ok && known {
			first = c.first
		}
		if first > from {
			l.idle.add(span{first: from, last: first - 1})
		}
		if ok || !known {
			return first, n, ok
		}
		from = first
	}
}
