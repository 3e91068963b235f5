package dispatch

import "github.com/perdure/perdure/message"

// Limits on how far the watermark is raised at once, in messages. Each raise is an
// entry in the log. But if the watermark is far ahead, a new leader reports messages as
// possibly delivered that never were.
const (
	minRaise = 1024
	maxRaise = 65536
)

// raiseRuns bounds the runs that are examined to find the new watermark.
const raiseRuns = 256

// WantWatermark returns the watermark that the caller should replicate next. Beyond the
// next message, it leaves room for twice the messages that subscribers hold and have
// credit for, and for at least 1,024. The Dispatcher asks before the present watermark
// is reached, so that dispatch need not stop.
//
// It asks once for each value of Limit, so it also asks if an earlier leader set the
// present watermark. So the caller must propose the watermark for as long as it leads.
func (d *Dispatcher) WantWatermark() (message.ID, bool) {
	l, n := &d.lanes[0], d.ahead()
	if len(d.slots) == 0 || l.done {
		return 0, false
	}
	if w, next := l.src.Limit(), max(l.cursor, l.skip); w >= next && uint64(w-next) >= n/2 {
		return 0, false
	}
	return l.want(n, raiseRuns)
}

// Raise is the watermark of a priority level.
type Raise struct {
	Level int
	To    message.ID
}

// WantWatermarks is WantWatermark for a Dispatcher with priorities, and appends to dst. It also asks for the next
// levels while the higher ones have few messages, so that one take can get several levels.
func (d *Dispatcher) WantWatermarks(dst []Raise) []Raise {
	n := d.ahead()
	for i, left := len(d.lanes)-1, n; i >= 0 && left > 0 && len(d.slots) > 0; i-- {
		l := &d.lanes[i]
		next, _, ok := d.seek(l)
		if !ok {
			continue
		}
		// The ids of a level lie far apart, so their distance does not tell how many are left.
		if left -= min(left, l.level.Len()); next >= l.halfway || l.src.Limit() == 0 {
			if to, ok := l.want(n, maxRaise); ok {
				dst = append(dst, Raise{i, to})
			}
		}
	}
	return dst
}

// ahead returns for how many messages a watermark leaves room.
func (d *Dispatcher) ahead() uint64 { return min(max(minRaise, 2*(d.credit+d.total[held])), maxRaise) }

// want returns a watermark with room for n more messages, or for those of so many runs. It returns false if it has asked
// for one already, or if nothing is due above the present one.
func (l *lane) want(n uint64, runs int) (message.ID, bool) {
	w := l.src.Limit()
	if w >= lastID || (l.asked > w && l.askedAt == w) {
		return 0, false
	}
	first, count, ok := l.nextDue(max(w+1, l.cursor, l.skip))
	if !ok {
		return 0, false
	}
	// For a durable that wants few of the ids, count messages instead of ids.
	want := lastOf(first, n)
	for left, looked := n, 0; ; looked++ {
		end := lastOf(first, min(count, left))
		want = max(want, end)
		if left >= n/2 {
			l.halfway = min(end, lastOf(first, left-n/2))
		}
		left -= min(count, left)
		if left == 0 || looked == runs {
			break
		}
		if first, count, ok = l.nextDue(end + 1); !ok {
			break
		}
	}
	l.asked, l.askedAt = want, w
	return want, true
}
