package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// ErrAttached means that a subscriber cannot be attached: it is attached already, or
// the durable is standard and has another subscriber. Detach that one first.
var ErrAttached = errors.New("dispatch: a subscriber is attached already")

// lastID is the highest id that a range may name: one less than the highest
// number, so that "the id after" always exists.
const lastID = message.ID(math.MaxUint64 - 1)

// Kind is how a durable distributes its messages.
type Kind uint8

const (
	Standard Kind = iota + 1 // one subscriber at a time, in order
	Shared                   // each message to one of many subscribers
)

// Batch describes a batch and its place in the log.
type Batch struct {
	First  message.ID // id of its first message
	Count  uint32     // of messages; their ids ascend by one
	Index  uint64     // of the log's entry
	Offset uint32     // of the publish command in the entry's data
	Bytes  uint32     // its size in the log
	Stamp  int64      // cluster time of publishing, ns since 1970

	Published uint32 // the bytes that a compacted batch had at first; 0 for all others
}

// Last is the id of the last message of b.
func (b Batch) Last() message.ID { return b.First + message.ID(b.Count) - 1 }

// MessageBytes is what one message of b costs in credit: its share of the
// published bytes, rounded up, at least 1.
func (b Batch) MessageBytes() uint64 {
	if b.Count == 0 {
		return max(1, uint64(b.Bytes))
	}
	n := uint64(b.Count)
	return max(1, (uint64(cmp.Or(b.Published, b.Bytes))+n-1)/n)
}

// Source is the durable's replicated record, as of the last applied entry. It does not
// change during a call of the Dispatcher.
type Source interface {
	// NextRun returns the first pending id at or above from, and how many pending ids
	// follow without a gap from there. The number may be too small, but it is at least
	// 1. ok is false if there is no such id.
	NextRun(from message.ID) (first message.ID, n uint64, ok bool)
	// NextDue is NextRun without ids that may not be delivered yet. When their time has come,
	// the caller calls Ripe. It does not look for a first id above until. If ok is false, first is
	// the id at which to continue.
	NextDue(from, until message.ID) (first message.ID, n uint64, ok bool)
	// NextCondemned is NextRun for the pending ids that have expired or were discarded. They are not due.
	NextCondemned(from message.ID) (first message.ID, n uint64, ok bool)
	// Batch returns the batch that holds id. It exists for each pending id.
	Batch(id message.ID) (Batch, bool)
	// Counted reports whether any of these messages may have a count above 0.
	Counted(first, last message.ID) bool
	// Failed returns the first of these messages of which n or more deliveries have failed.
	Failed(first, last message.ID, n uint32) (message.ID, bool)
	// Watermark is the highest id that any leader may have dispatched. It never
	// falls.
	Watermark() message.ID
	// Limit is the highest id that may be dispatched now: the watermark, or 0 if it was
	// not yet raised under this leader.
	Limit() message.ID
}

// Range is the ids from First to Last, both included.
type Range = durable.Range

// Span is a run of ids within a delivery.
type Span struct {
	First, Last message.ID
	// Ended is how many ended deliveries of these messages are not counted in the
	// record yet. Add it to the record's counts to show them.
	Ended uint32
	// New means that these messages were never delivered, whatever the record says. Its marks also cover the lower ids
	// of other levels. Only a Dispatcher with priorities sets it.
	New bool
}

// Delivery hands messages of one batch to one subscriber.
type Delivery struct {
	Sub   uint64
	Batch Batch
	// Spans are the messages, in ascending order. They are valid until the next call of
	// Next.
	Spans    []Span
	Messages uint64 // how many; Batch.Count if it is all of them
	Bytes    uint64 // of credit that they use
	// Counted means that some message may have a count above 0, in the record or in
	// Span.Ended. If it is false, there is no need to look.
	Counted bool
}

// Whole reports whether d holds every message of its batch. If so, the stored bytes of
// the batch can be sent unchanged.
func (d Delivery) Whole() bool { return d.Messages == uint64(d.Batch.Count) }

// Totals are the numbers of ids in each state.
type Totals struct {
	Held     uint64 // by subscribers
	Returned uint64 // free again, and waiting for credit
	Delayed  uint64 // by a nack
	Settling uint64 // acknowledged, but the settlement is not applied yet
}

// Dispatcher hands out the messages of one durable. See the package comment.
//
// Invariants, which [Dispatcher.Check] tests:
//
//  1. claims and free are sound and disjoint, so an id is in one place;
//  2. every pending id between withheld and the cursor of its lane is in one of them, unless it is not due;
//  3. total and the subscribers' held count what claims and free hold;
//  4. each delayed span has an entry in delays;
//  5. a subscriber is in ready if it is open for messages and is not tight.
//
// It is not safe for concurrent use: only turns of its group may call it.
type Dispatcher struct {
	Workers Workers

	kind Kind
	src  Source

	lanes   []lane
	ranked  bool // the lanes are levels; see Prioritize
	claims  runs // held, delayed, settling
	free    runs // returned
	total   [states]uint64
	delays  []delay // a heap by time; may hold entries of spans that are gone
	sweepAt int     // length of delays at which those are swept out

	slots  map[uint64]int32 // by subscriber; never ranged over
	subs   []subscriber     // by slot
	vacant []int32          // unused slots
	ready  []int32          // a heap of slots in the order in which they are served
	tight  []int32          // slots with too few bytes of credit; may be stale
	room   int64            // the most bytes of credit that a tight one has
	serves uint64           // portions handed out: the order of service
	credit uint64           // messages of credit of all subscribers
	burst  burst
	dealt  int64   // the time up to which single messages are used up; see deal
	called []*Seat // to which their pools have allotted room; see EndTurns

	benched []int32 // slots; see bench
	recheck int64   // when to look at their clients again; 0 is never

	leases  int     // of slots
	lapsed  []Range // see Lapsed
	excused []Range // the same
	ending  bool    // the record may lack the end of a lease; see inLease

	rules Rules
	late  []Range // see Overdue
	order *order  // nil if the order of keys does not matter
	most  uint32  // failed deliveries of a message; 0 is no limit

	withheld  message.ID // see Withhold; 0 if nothing is
	holdsBack bool       // see HoldsBack
	trials    trials

	groups   []group
	owners   runs    // slot is the group
	disowned []Range // see Disowned

	pass pass // the current call of Next
}

// New returns a Dispatcher that hands out everything pending in src.
func New(kind Kind, src Source) *Dispatcher {
	if kind != Standard && kind != Shared {
		panic(fmt.Sprintf("dispatch: kind %d", kind))
	}
	return &Dispatcher{
		kind:    kind,
		src:     src,
		lanes:   []lane{{src: src}},
		sweepAt: minSweep,
		slots:   make(map[uint64]int32),
		room:    math.MinInt64,
		dealt:   math.MinInt64,
	}
}

// Attach adds a subscriber with its first credit. It returns ErrAttached if the
// subscriber is attached already, or if the durable is standard and has another
// subscriber.
func (d *Dispatcher) Attach(sub uint64, credit Credit) error {
	if _, ok := d.slots[sub]; ok || (d.kind == Standard && len(d.slots) > d.leases) {
		return fmt.Errorf("%w: cannot attach %d", ErrAttached, sub)
	}
	d.grant(d.occupy(sub), credit)
	return nil
}

// occupy gives a slot to a subscriber.
func (d *Dispatcher) occupy(sub uint64) (slot int32) {
	if n := len(d.vacant); n > 0 {
		slot = d.vacant[n-1]
		d.vacant = d.vacant[:n-1]
	} else {
		slot = int32(len(d.subs))
		d.subs = append(d.subs, subscriber{client: new(client)})
	}
	s := &d.subs[slot]
	*s = subscriber{id: sub, client: s.client, attached: true, listed: s.listed, at: nowhere, group: nowhere, served: d.serves}
	s.client.slots = 1
	d.slots[sub] = slot
	return slot
}

// vacate frees the slot of a subscriber that holds nothing. The caller ranks it.
func (d *Dispatcher) vacate(slot int32) {
	s := &d.subs[slot]
	delete(d.slots, s.id)
	d.endTrial(s)
	s.leave()
	s.worker.lent(-1)
	if d.addCredit(s, -s.messages); s.seat != nil {
		s.seat.d = nil
	}
	s.bytes, s.attached, s.worker, s.seat, s.clock = 0, false, nil, nil, nil
	d.vacant = append(d.vacant, slot)
}

// Grant adds to the credit of a subscriber. It ignores a subscriber that is no longer
// attached, because the grant may have been sent before the end.
func (d *Dispatcher) Grant(sub uint64, credit Credit) {
	if slot, ok := d.slots[sub]; ok {
		d.grant(slot, credit)
	}
}

// Detach removes a subscriber or a take, but not a lease. Its messages can be handed out again at once. Detach
// appends their ids to dst in ascending order. The caller proposes their release, and
// calls Released when it was applied.
func (d *Dispatcher) Detach(sub uint64, dst []Range) []Range {
	slot, ok := d.slots[sub]
	if !ok {
		return dst
	}
	s := &d.subs[slot]
	from := len(dst)
	d.eachHeld(slot, func(c span) {
		d.fail(c)
		dst = appendRun(dst, from, c.first, c.last)
	})
	if len(dst) > from {
		d.renewTrials()
	}
	if s.group != nowhere {
		g := &d.groups[s.group]
		g.subs = slices.DeleteFunc(g.subs, func(o int32) bool { return o == slot })
	}
	d.vacate(slot)
	d.rank(slot)
	return dst
}

// eachHeld takes all ids that a subscriber holds, and calls f with them in ascending order.
func (d *Dispatcher) eachHeld(slot int32, f func(span)) {
	s := &d.subs[slot]
	for at, left := s.low, s.held; left > 0; {
		c, ok := d.claims.findIn(held, at, lastID)
		if !ok {
			panic(fmt.Sprintf("dispatch: subscriber %d holds %d ids that are in no place", s.id, left))
		}
		at = c.last + 1
		if c.slot == slot {
			left -= c.size()
			d.takeClaim(c.first, c.last)
			f(c)
		}
	}
	d.rank(slot)
}

// Added tells the Dispatcher that pending ids were added above the cursor.
func (d *Dispatcher) Added() {
	for i := range d.lanes {
		d.lanes[i].done = false
	}
}

// Unacked returns how many messages a subscriber holds.
func (d *Dispatcher) Unacked(sub uint64) uint64 {
	if slot, ok := d.slots[sub]; ok {
		return d.subs[slot].held
	}
	return 0
}

// Unheld appends the ids from first to last to dst, without those that a subscriber holds or has acknowledged.
func (d *Dispatcher) Unheld(first, last message.ID, dst []Range) []Range {
	d.claims.each(first, last, func(c span) {
		if c.state != held && c.state != settling {
			return
		}
		if first < c.first {
			dst = append(dst, Range{first, c.first - 1})
		}
		first = c.last + 1
	})
	if first <= last {
		dst = append(dst, Range{first, last})
	}
	return dst
}

// Kept calls f with the ids that are held or parked.
func (d *Dispatcher) Kept(f func(Range)) {
	d.claims.each(0, lastID, func(c span) {
		if c.state == held || c.state == parked {
			f(Range{c.first, c.last})
		}
	})
}

// Held returns the numbers of ids in each state.
func (d *Dispatcher) Held() Totals {
	return Totals{
		Held:     d.total[held],
		Returned: d.total[returned],
		Delayed:  d.total[delayed],
		Settling: d.total[settling],
	}
}

// takeClaim removes the lowest piece of one claim within first and last.
func (d *Dispatcher) takeClaim(first, last message.ID) (span, bool) {
	c, ok := d.claims.take(first, last)
	if !ok {
		return c, false
	}
	d.total[c.state] -= c.size()
	switch c.state {
	case held:
		d.subs[c.slot].held -= c.size()
		d.subs[c.slot].client.held -= c.size()
	case reserved:
		d.groups[c.slot].reserved -= c.size()
	}
	if c.due != 0 {
		// The rest of the span now begins at another id, so it needs its own entry in delays.
		if rest, ok := d.claims.find(c.last + 1); ok && rest.first == c.last+1 && rest.like(c) {
			d.pushDelay(rest)
		}
	}
	return c, true
}

// addClaim puts c among the claims.
func (d *Dispatcher) addClaim(c span) {
	d.total[c.state] += c.size()
	joined := d.claims.add(c)
	switch c.state {
	case held:
		d.subs[c.slot].hold(c)
	case reserved:
		g := &d.groups[c.slot]
		g.reserved, g.low = g.reserved+c.size(), min(g.low, c.first)
	}
	if c.due != 0 && !joined {
		d.pushDelay(c)
	}
}

// giveBack makes c available again, after its delivery has ended.
func (d *Dispatcher) giveBack(c span) {
	d.addFree(span{first: c.first, last: c.last, ended: endedMore(c.ended)})
}

// setFree makes c available again, without counting a delivery.
func (d *Dispatcher) setFree(c span) { d.addFree(span{first: c.first, last: c.last, ended: c.ended}) }

// addFree puts a run among those to be handed out again.
func (d *Dispatcher) addFree(c span) {
	c.state = returned
	d.total[returned] += c.size()
	if d.free.add(c); d.ranked {
		d.sortBack(c.first, c.last)
	}
}

// takeFree removes the free ids from first to last.
func (d *Dispatcher) takeFree(first, last message.ID) { d.total[returned] -= d.free.clear(first, last) }

// endedMore returns n + 1, up to the greatest number that a span can store.
func endedMore(n uint16) uint16 {
	if n == math.MaxUint16 {
		return n
	}
	return n + 1
}

// appendRun appends a run to dst. If the last run was appended at from or later, and
// ends just before this one, it is extended instead.
func appendRun(dst []Range, from int, first, last message.ID) []Range {
	if n := len(dst); n > from && dst[n-1].Last+1 == first {
		dst[n-1].Last = last
		return dst
	}
	return append(dst, Range{first, last})
}
