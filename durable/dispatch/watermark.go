package dispatch

import "github.com/perdure/perdure/message"

// Limits on how far the watermark is raised at once, in messages. Each raise is an
// entry in the log. But if the watermark is far ahead, a new leader reports messages as
// possibly delivered that never were.
const (
	minRaise = 1024
	maxRaise = 65536
)

// A new leader withholds all messages up to the watermark while a holder is absent. With minRaise, that would stop slow workers
// whose whole backlog is shorter. So with Rules.Paced, the least raise covers only what a lane passes in paceTime.
// For example, workers that finish 100 messages a second get room for 100, and those with 5,000 get minRaise.
const (
	slowRaise = 64
	paceTime  = 1e9
)

// pace is what a lane remembers of its last raise. Ids and messages differ if other durables have most messages of the store.
type pace struct {
	first    message.ID // that it has added; 0 before the first raise
	at       int64      // in the time of Next
	messages uint64     // that it has added, and that were pending then
	ids      uint64     // for which it has left room at least
}

// scale returns the least raise for a lane that has passed n ids or messages since the last one.
func (p pace) scale(n uint64, now int64) uint64 {
	if p.first == 0 {
		return 0
	}
	return min(n, 1<<32) * paceTime / uint64(max(now-p.at, 1))
}

// raiseRuns bounds the runs that are examined to find the new watermark.
const raiseRuns = 256

// WantWatermark returns the watermark that the caller should replicate next. Beyond the
// next message, it leaves room for twice the messages that subscribers hold and have
// credit for, and for the least raise. The Dispatcher asks before the present watermark
// is reached, so that dispatch need not stop.
//
// It asks once for each value of Limit, so it also asks if an earlier leader set the
// present watermark. So the caller must propose the watermark for as long as it leads.
func (d *Dispatcher) WantWatermark() (message.ID, bool) {
	l := &d.lanes[0]
	if len(d.slots) == 0 || l.done {
		return 0, false
	}
	if w, next := l.src.Limit(), max(l.cursor, l.skip); w >= next && uint64(w-next) >= d.ahead(l.pace.ids)/2 {
		return 0, false
	}
	return d.want(l, raiseRuns)
}

// Raise is the watermark of a priority level.
type Raise struct {
	Level int
	To    message.ID
}

// WantWatermarks is WantWatermark for a Dispatcher with priorities, and appends to dst. It also asks for the next
// levels while the higher ones have few messages, so that one take can get several levels.
func (d *Dispatcher) WantWatermarks(dst []Raise) []Raise {
	n := d.ahead(minRaise)
	for i, left := len(d.lanes)-1, n; i >= 0 && left > 0 && len(d.slots) > 0; i-- {
		l := &d.lanes[i]
		next, _, ok := d.seek(l)
		if !ok {
			continue
		}
		// The ids of a level lie far apart, so their distance does not tell how many are left.
		if left -= min(left, l.level.Len()); next >= l.halfway || l.src.Limit() == 0 {
			if to, ok := d.want(l, maxRaise); ok {
				dst = append(dst, Raise{i, to})
			}
		}
	}
	return dst
}

// ahead returns for how many messages a watermark leaves room.
func (d *Dispatcher) ahead(paced uint64) uint64 {
	least := uint64(minRaise)
	if d.rules.Paced {
		least = min(max(paced, slowRaise), minRaise)
	}
	return min(max(least, 2*(d.credit+d.total[held])), maxRaise)
}

// want returns a watermark for a lane with room for more messages, in at most so many runs. It returns false if it has asked
// for one already, or if nothing is due above the present one.
func (d *Dispatcher) want(l *lane, runs int) (message.ID, bool) {
	w := l.src.Limit()
	if w >= lastID || (l.asked > w && l.askedAt == w) {
		return 0, false
	}
	first, count, ok := l.nextDue(max(w+1, l.cursor, l.skip))
	if !ok {
		return 0, false
	}
	last, now := l.pace, d.pass.now
	l.pace = pace{first: first, at: now, ids: last.scale(uint64(first-min(first, last.first)), now)}
	n := d.ahead(last.scale(last.messages, now))
	// For a durable that wants few of the ids, count messages instead of ids.
	want := lastOf(first, d.ahead(l.pace.ids))
	for left, looked := n, 0; ; looked++ {
		end := lastOf(first, min(count, left))
		want = max(want, end)
		if left >= n/2 {
			l.halfway = min(end, lastOf(first, left-n/2))
		}
		left -= min(count, left)
		l.pace.messages = n - left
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

// AwaitsWatermark reports whether a subscriber has credit, and the watermark that was asked for is not applied yet.
func (d *Dispatcher) AwaitsWatermark() bool {
	l := d.current()
	return len(d.ready) > 0 && l != nil && l.asked > l.src.Limit()
}

// InUse reports whether a subscriber, a take or a lease is attached.
func (d *Dispatcher) InUse() bool { return len(d.slots) > 0 }
