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
// With priorities, each level has its own watermark: see [Dispatcher.Level].
func (d *Dispatcher) WantWatermark() (message.ID, bool) {
	if len(d.slots) == 0 {
		return 0, false
	}
	l, _ := d.current()
	if l == nil {
		return 0, false
	}
	return l.want(min(max(minRaise, 2*(d.credit+d.total[held])), maxRaise))
}

// Level returns the priority level of the watermark that WantWatermark has just returned.
func (d *Dispatcher) Level() int {
	_, level := d.current()
	return level
}

// want returns a watermark that leaves room for n messages, unless the present one will do.
func (l *lane) want(n uint64) (message.ID, bool) {
	w := l.src.Limit()
	if w >= lastID || (l.asked > w && l.askedAt == w) {
		return 0, false
	}
	if next := max(l.cursor, l.skip); w >= next && uint64(w-next) >= n/2 {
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
		left -= min(count, left)
		if left == 0 || looked == raiseRuns {
			break
		}
		if first, count, ok = l.nextDue(end + 1); !ok {
			break
		}
	}
	l.asked, l.askedAt = want, w
	return want, true
}
