package dispatch

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// New ids are handed out in order within a lane. A durable with priorities has a lane for each level, and every other
// durable has one. Next serves the highest lane that has something due. If that message must wait for the watermark,
// no lower lane passes it. Until Bypass, that also holds if it waits for the holders of an earlier leader.

// Level is the part of a durable's record that belongs to one priority level. Len counts its ids.
type Level interface {
	part
	Len() uint64
	// Delivered returns the highest id of the level that any leader may have handed out.
	Delivered() message.ID
}

// part is what a lane reads of the record. Its methods are those of [Source].
type part interface {
	NextRun(from message.ID) (first message.ID, n uint64, ok bool)
	NextDue(from, until message.ID) (first message.ID, n uint64, ok bool)
	Limit() message.ID
}

// lane is the position of a Dispatcher in the ids of a level.
type lane struct {
	src    part
	level  Level      // the same with priorities; otherwise nil
	cursor message.ID // one past the highest id handed out
	skip   message.ID // nothing from the cursor up to here may be delivered yet
	idle   runs       // above the cursor, with nothing due; see nextDue
	done   bool       // no pending id at or above cursor, as of the last look

	withheld message.ID // subscribers of an earlier Dispatcher may hold the ids up to here

	asked   message.ID // the watermark last wanted
	askedAt message.ID // the watermark that there was then
	halfway message.ID // half of the messages that it has added lie below this id
	pace    pace

	top  message.ID  // with priorities: no leader has handed out an id of this level above it
	back durable.Set // with priorities: the ids of this level in Dispatcher.free, and some that have left it
}

// Prioritize makes the Dispatcher serve levels, of which the last is the most urgent. Call it before any other method,
// and not together with OrderByKey.
func (d *Dispatcher) Prioritize(levels []Level) {
	d.lanes, d.ranked = make([]lane, len(levels)), true
	for i := range levels {
		d.lanes[i].src, d.lanes[i].level, d.lanes[i].top = levels[i], levels[i], d.src.Watermark()
	}
}

// findRanked sets pass.head to the next run of the highest level that has one.
func (d *Dispatcher) findRanked() bool {
	for p := &d.pass; p.lane >= 0; p.lane-- {
		l := &d.lanes[p.lane]
		before := lastID // the first returned id comes after it
		if l.back.Len() > 0 && d.findBack(l) {
			// An earlier leader may have handed it out, and this one may not have reached the ids below it yet.
			if p.head.first < l.cursor {
				return true
			}
			if first, _, ok := d.seek(l); !ok || first >= p.head.first {
				return true
			}
			before = p.head.first - 1
		}
		if d.findNew(l) {
			p.head.last = min(p.head.last, before)
			return true
		}
		if !l.done {
			break // it waits for its watermark, or for holders
		}
	}
	return false
}

// findBack sets pass.head to the first returned run of a lane.
func (d *Dispatcher) findBack(l *lane) bool {
	for {
		first, n, ok := l.back.NextRun(0)
		if !ok {
			return false
		}
		last := lastOf(first, n)
		c, returned := d.free.find(first)
		id, k, pending := l.src.NextRun(first)
		switch {
		case !returned || !pending:
			l.back.Delete(first, lastID)
		case max(c.first, id) > first:
			l.back.Delete(first, max(c.first, id)-1)
		default:
			c.first, c.last = first, min(c.last, last, lastOf(id, k))
			d.pass.head = c
			return true
		}
	}
}

// sortBack tells the lanes that ids have returned.
func (d *Dispatcher) sortBack(first, last message.ID) {
	for i := range d.lanes {
		l := &d.lanes[i]
		for r := range runsOf(l.src.NextRun, first, last) {
			l.back.Add(r.First, r.Last)
		}
	}
}

// current returns the lane whose new ids come next. It returns nil if no lane has any.
func (d *Dispatcher) current() *lane {
	for i := len(d.lanes) - 1; i >= 0; i-- {
		l := &d.lanes[i]
		if !l.done && d.ranked {
			d.seek(l) // without credit, Next has not looked
		}
		if !l.done {
			return l
		}
	}
	return nil
}
