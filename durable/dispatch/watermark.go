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
	w := d.src.Limit()
	if len(d.slots) == 0 || d.done || w >= lastID || (d.asked > w && d.askedAt == w) {
		return 0, false
	}
	n := min(max(minRaise, 2*(d.credit+d.total[held])), maxRaise)
	if next := max(d.cursor, d.skip); w >= next && uint64(w-next) >= n/2 {
		return 0, false
	}
	first, count, ok := d.nextDue(max(w+1, d.cursor, d.skip))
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
		if first, count, ok = d.nextDue(end + 1); !ok {
			break
		}
	}
	d.asked, d.askedAt = want, w
	return want, true
}
