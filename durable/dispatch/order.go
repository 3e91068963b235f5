package dispatch

import (
	"iter"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

const (
	// readAhead is how many messages the order reads before subscribers need them. Beyond that, it
	// reads only while a subscriber has credit and nothing to receive.
	readAhead = 100_000
	// MaxKeys bounds the keys that have a line. With so many, the order reads no new messages, and
	// [Dispatcher.KeysFull] reports that. A line takes about 75 bytes, or 220 if messages wait in it.
	MaxKeys = 1_000_000
)

// order makes a shared durable deliver the messages of each key one at a time, in order.
//
// The messages of a key that are still pending stand in a line. The first one has the turn: it is
// handed out, given back and delayed like any other message. The Dispatcher does not see the
// others, because NextDue leaves them out. When the first one is gone, so that its settlement was
// applied, the next one has the turn.
//
// Thus no message is delivered after a later one of its key, also by the next leader, and a
// subscriber may process all messages that it holds in parallel.
//
// The keys are in the bodies, which only the caller can read. Unlearned names the messages to read,
// and Learn takes their keys. Each pending id below next is in one place:
//
//   - open: it has the turn, or has no key;
//   - the queue of its key: it is one of the next in the line;
//   - aside: it is further back in its line, and is read again when the queue runs low (line.go);
//   - later: it waits for its time of delivery, and is in no line;
//   - ripe: that time has come, so it is read again.
//
// Only the queues take more than a bit or two for each message. So no number of messages that
// cannot be delivered keeps the order from reading those behind them.
type order struct {
	Source
	next                     message.ID // the first id that was never read
	open, aside, later, ripe durable.Set
	claimed                  durable.Set  // see claim.go
	reading                  *durable.Set // that Unlearned took its ids from; nil for ids from next on
	read                     []Range      // the ids
	queued                   uint64       // ids in all queues
	ahead                    uint64       // readAhead
	room, mostKeys           int          // queueRoom and MaxKeys; tests have less of these three

	// For look-ups only.
	heads map[uint64]message.ID // by key: the message of each line that has had only one
	lines map[uint64]*queue     // by key: the other lines
	turns map[message.ID]uint64 // the key of each message that has the turn

	sweep   sweep
	waiting queueList
	passed  []uint64 // scratch: keys whose first message is gone
}

// Keyed is a message with a key. Equal keys have equal numbers.
type Keyed struct {
	ID  message.ID
	Key uint64
	// Name shows the key to an operator. Learn does not keep the bytes.
	Name []byte
	// Later means that the message may not be delivered yet, for another reason than a failed
	// delivery. It takes its place in the line when its time has come, so that no other message
	// waits for that time.
	Later bool
}

// OrderByKey makes the Dispatcher deliver the messages of each key in order. Call it before any
// other method.
func (d *Dispatcher) OrderByKey() {
	d.order = &order{
		Source: d.src, ahead: readAhead, room: queueRoom, mostKeys: MaxKeys,
		lines: make(map[uint64]*queue), turns: make(map[message.ID]uint64), heads: make(map[uint64]message.ID),
	}
	d.src, d.lanes[0].src = d.order, d.order
}

// Queues reports whether messages wait for the settlement of others with their keys.
func (d *Dispatcher) Queues() bool { return d.order != nil && d.order.waiting.first != nil }

// KeysFull reports whether so many keys have a line that no new messages are read.
func (d *Dispatcher) KeysFull() bool {
	return d.order != nil && len(d.order.lines)+len(d.order.heads) >= d.order.mostKeys
}

// WantsKeys reports whether Unlearned may have something to read. Call it after Next. The record
// gets no more ids up to complete.
func (d *Dispatcher) WantsKeys(complete message.ID) bool {
	return d.order != nil && (d.order.unsure() || d.order.sweep.wanted() || d.wantsMore(complete))
}

// wantsMore reports whether the order should read messages that are in no line yet.
func (d *Dispatcher) wantsMore(complete message.ID) bool {
	o := d.order
	starved := d.lanes[0].done && len(d.ready) > 0
	if d.KeysFull() || o.open.Len()+o.queued+o.aside.Len() >= o.ahead && !starved {
		return false
	}
	if o.ripe.Len() > 0 {
		return true
	}
	id, _, ok := o.NextRun(o.next)
	return ok && id <= complete
}

// Unlearned returns the messages to read next, at most n, in ascending order. The caller reads the
// keys of as many as it likes, from the first one on, and calls Learn. The next call of Unlearned
// replaces the result.
func (d *Dispatcher) Unlearned(complete message.ID, n uint64) []Range {
	o := d.order
	next, first, last := o.NextRun, o.next, min(complete, lastID)
	switch again, more := o.seekAside(), d.wantsMore(complete); {
	case o.unsure():
		o.reading, next, first, last = &o.claimed, o.claimed.NextRun, 0, lastID
	case again && (!more || o.reading != &o.aside): // neither kind of reading holds up the other
		o.reading, next, first, last = &o.aside, o.aside.NextRun, o.sweep.at, lastID
	case !more:
		return nil
	case o.ripe.Len() > 0:
		o.reading, next, first, last = &o.ripe, o.ripe.NextRun, 0, lastID
	default:
		o.reading = nil
	}
	o.read = o.read[:0]
	for r := range runsOf(next, first, last) {
		r.Last = min(r.Last, lastOf(r.First, n))
		o.read = append(o.read, r)
		if n -= uint64(r.Last-r.First) + 1; n == 0 {
			break
		}
	}
	return o.read
}

// Learn tells the Dispatcher the keys of the messages up to last that Unlearned has returned. Those
// that are not in keyed, which ascends, have no key.
func (d *Dispatcher) Learn(last message.ID, keyed []Keyed) {
	o := d.order
	if o.reading == nil {
		o.read = append(o.read[:0], Range{o.next, last})
	}
	from, place := o.NextRun, o.join
	switch {
	case o.reading == &o.aside:
		from, place = o.aside.NextRun, o.takeBack
	case o.reading == &o.claimed:
		from, place = o.claimed.NextRun, d.overtake
	case o.reading == &o.ripe:
		from = o.ripe.NextRun
	case o.ripe.Len() > 0:
		// The time of earlier messages has come meanwhile. They must join their lines first.
		place = func(k Keyed) bool { o.ripe.Add(k.ID, k.ID); return false }
	}
	for _, r := range o.read {
		for r := range runsOf(from, r.First, min(r.Last, last)) { // without those that have gone meanwhile
			if o.reading != nil {
				o.reading.Delete(r.First, r.Last)
			}
			for ; len(keyed) > 0 && keyed[0].ID <= r.Last; keyed = keyed[1:] {
				if k := keyed[0]; k.ID >= r.First && !place(k) {
					d.admit(r.First, k.ID-1)
					r.First = k.ID + 1
				}
			}
			d.admit(r.First, r.Last)
		}
	}
	switch o.reading {
	case &o.aside:
		o.sweep.at = last + 1
	case nil:
		o.next = last + 1
	}
}

// admit lets ids be delivered.
func (d *Dispatcher) admit(first, last message.ID) {
	if first <= last {
		d.order.open.Add(first, last)
		d.order.claimed.Delete(first, last)
		d.Ripe(first, last)
	}
}

// passTurns forgets ids that are no longer pending, and gives the turn to the next in their lines.
func (d *Dispatcher) passTurns(first, last message.ID) {
	o := d.order
	last = min(last, lastID)
	for r := range runsOf(o.open.NextRun, first, last) {
		for id := r.First; id <= r.Last && len(o.turns) > 0; id++ {
			if key, ok := o.turns[id]; ok {
				delete(o.turns, id)
				o.passed = append(o.passed, key)
			}
		}
	}
	for _, set := range [...]*durable.Set{&o.open, &o.aside, &o.later, &o.ripe, &o.claimed} {
		set.Delete(first, last)
	}
	for _, key := range o.passed {
		if id, ok := o.advance(key); ok {
			d.admit(id, id)
		}
	}
	o.passed = o.passed[:0]
}

// appear notes that the time of messages has come.
func (o *order) appear(first, last message.ID) {
	if o == nil || o.later.Len() == 0 {
		return
	}
	for r := range runsOf(o.later.NextRun, first, last) {
		o.ripe.Add(r.First, r.Last)
	}
	o.later.Delete(first, last)
}

// NextDue implements [Source] without ids that must wait for their turn.
func (o *order) NextDue(from, until message.ID) (first message.ID, n uint64, ok bool) {
	for r := range runsOf(o.open.NextRun, from, until) {
		if first, n, ok := o.Source.NextDue(r.First, r.Last); ok {
			return first, min(n, uint64(r.Last-first)+1), true
		}
	}
	return max(from, min(o.next, min(until, lastID)+1)), 0, false
}

// runsOf yields the ids from first to last that next finds, as [Source.NextRun] does. The caller may
// change the set meanwhile.
func runsOf(next func(from message.ID) (message.ID, uint64, bool), first, last message.ID) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for at := first; at <= last; {
			id, n, ok := next(at)
			if !ok || id > last {
				return
			}
			r := Range{id, min(lastOf(id, n), last)}
			if !yield(r) {
				return
			}
			at = r.Last + 1
		}
	}
}
