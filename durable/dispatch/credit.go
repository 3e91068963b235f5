package dispatch

import (
	"math"

	"github.com/perdure/perdure/message"
)

// Credit is how much more may be sent to a subscriber.
type Credit struct {
	Messages uint64
	Bytes    uint64
}

// These bound the credit that is kept for one subscriber: far above any window, and so
// low that repeated grants cannot overflow.
const (
	maxMessages = 1 << 40
	maxBytes    = 1 << 56
)

// nowhere is the heap position of a subscriber that is not in the heap.
const nowhere = -1

// subscriber is an attached subscriber, or a vacant slot.
type subscriber struct {
	id       uint64
	client   *client
	worker   *Worker // of a lease, if it is known
	seat     *Seat   // nil unless it shares a limit
	clock    *Clock  // nil unless it has a stream
	term     int64   // of a lease: the time that it got last
	messages int64   // of credit; below 0 after Shift or Ask
	bytes    int64   // of credit; below 0 after a message larger than all of it
	full     int64   // the most bytes of credit it ever had
	window   int64   // the most messages of credit it ever had: its prefetch
	burst    int64   // see SetBurst
	held     uint64
	low      message.ID // no id below it is held
	served   uint64     // when it was served last, counted in portions
	at       int32      // its position in the ready heap
	group    int32      // nowhere if it is in none
	attached bool
	take     bool // see AttachTake
	lease    bool // see Lend
	deals    bool // see Deal
	paused   bool // see Pause
	trial    bool // has a suspect on trial
	benched  bool // see bench
	asks     bool // see Ask
	lined    bool // waits for room in its pool
	tight    bool // waits for bytes of credit
	listed   bool // is in the list of tight ones, though perhaps no longer tight
}

// open reports whether s takes messages.
func (s *subscriber) open() bool {
	return s.attached && (s.messages > 0 && !s.lined || s.asks) && !s.paused && !s.trial && !s.benched
}

// fits returns how many messages of size bytes s may be sent. One message always fits if s holds
// nothing, or has returned all its bytes of credit. It may be larger than the whole credit.
func (s *subscriber) fits(size int64) int64 {
	if !s.open() {
		return 0
	}
	n := s.allowed()
	switch {
	case s.bytes >= size:
		n = min(n, s.bytes/size)
	case s.held == 0, s.full > 0 && s.bytes == s.full:
		n = min(n, 1)
	default:
		n = 0
	}
	if s.asks {
		return max(n, 1)
	}
	return n
}

// allowed returns how many messages the credit and the pool of s allow.
func (s *subscriber) allowed() int64 {
	if s.seat != nil {
		return max(0, min(s.messages, s.seat.room()))
	}
	return max(0, s.messages)
}

// hold notes that c was handed to s.
func (s *subscriber) hold(c span) {
	if s.held == 0 || c.first < s.low {
		s.low = c.first
	}
	s.held += c.size()
	s.client.held += c.size()
}

// grant adds credit. A tight subscriber may then be able to take messages again.
func (d *Dispatcher) grant(slot int32, c Credit) {
	s := &d.subs[slot]
	n := int64(min(c.Messages, maxMessages))
	if d.addCredit(s, n); s.seat != nil {
		s.seat.refund(n)
	}
	s.bytes = min(maxBytes, s.bytes+int64(min(c.Bytes, maxBytes)))
	s.window, s.full = max(s.window, s.messages), max(s.full, s.bytes)
	s.tight = false
	d.rank(slot)
}

// addCredit changes the credit of s by n messages.
func (d *Dispatcher) addCredit(s *subscriber, n int64) {
	d.credit -= uint64(max(s.messages, 0))
	s.messages = min(max(s.messages+n, -maxMessages), maxMessages)
	d.credit += uint64(max(s.messages, 0))
}

// Shift raises or lowers the limit of a subscriber by n messages. Unlike Grant, it returns no credit to a pool. If the subscriber
// has more messages than its new limit, its credit is below 0, and it gets nothing until grants have made up for that.
func (d *Dispatcher) Shift(sub uint64, n int64) {
	if slot, ok := d.slots[sub]; ok {
		s := &d.subs[slot]
		d.addCredit(s, n)
		s.window = max(s.window+min(n, 0), s.messages)
		d.rank(slot)
	}
}

// Allowed returns how many messages the credit and the pool of a subscriber allow now.
func (d *Dispatcher) Allowed(sub uint64) uint64 {
	if slot, ok := d.slots[sub]; ok {
		return uint64(d.subs[slot].allowed())
	}
	return 0
}

// Ask lets a subscriber have one message whatever its credit and its pool allow, or ends that. The message uses credit like any other.
func (d *Dispatcher) Ask(sub uint64, asks bool) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].asks, d.subs[slot].tight = asks, false
		d.rank(slot)
	}
}

// Asks reports whether a subscriber has got no message since Ask, and whether that is because of Pause.
func (d *Dispatcher) Asks(sub uint64) (asks, paused bool) {
	slot, ok := d.slots[sub]
	return ok && d.subs[slot].asks, ok && d.subs[slot].paused
}

// Unrecorded reports whether messages may become due when the record has the settlements that were accepted so far.
func (d *Dispatcher) Unrecorded() bool {
	waits := d.order != nil && d.total[settling]+d.total[parked] > 0
	if !waits && d.total[delayed] > 0 {
		d.claims.each(0, lastID, func(c span) { waits = waits || c.state == delayed && c.due == 0 })
	}
	return waits
}

// rank moves a subscriber to its place in the ready heap. Call it after any change that
// affects the order. It removes a lease that holds nothing.
func (d *Dispatcher) rank(slot int32) {
	s := &d.subs[slot]
	if s.held == 0 {
		s.tight = false // one message fits now
		if d.endTrial(s); s.lease {
			d.vacate(slot)
			s.lease = false
			d.leases--
		}
	}
	switch {
	case s.open() && !s.tight:
		if s.at == nowhere {
			s.at = int32(len(d.ready))
			d.ready = append(d.ready, slot)
			d.up(s.at)
			return
		}
		d.up(s.at)
		d.down(s.at)
	case s.at != nowhere:
		at, last := s.at, int32(len(d.ready)-1)
		d.swap(at, last)
		d.ready = d.ready[:last]
		s.at = nowhere
		if at < last {
			d.up(at)
			d.down(at)
		}
	}
}

// pick returns the subscriber that gets the next message, of size bytes. Of those with
// enough room, it is the one that holds the fewest messages; if several do, the one
// that was served longest ago.
func (d *Dispatcher) pick(size int64) (int32, bool) {
	if len(d.tight) > 0 && size <= d.room {
		d.loosen()
	}
	for len(d.ready) > 0 {
		slot := d.ready[0]
		s := &d.subs[slot]
		if d.barred(s.client) {
			d.bench(slot)
			continue
		}
		if s.fits(size) > 0 {
			return slot, true
		}
		if s.lined = s.lacksRoom(); s.lined {
			d.rank(slot)
			continue
		}
		// Set it aside until it has more credit or a smaller message comes. Otherwise
		// full subscribers would be examined again for each message.
		s.tight = true
		d.room = max(d.room, s.bytes)
		if !s.listed {
			s.listed = true
			d.tight = append(d.tight, slot)
		}
		d.rank(slot)
	}
	return 0, false
}

// loosen makes every tight subscriber a candidate again.
func (d *Dispatcher) loosen() {
	for _, slot := range d.tight {
		s := &d.subs[slot]
		s.tight, s.listed = false, false
		d.rank(slot)
	}
	d.tight, d.room = d.tight[:0], math.MinInt64
}

// less reports whether the slot at position i of the ready heap is served before the
// one at j. No two slots are equal, so the order is the same on every run.
func (d *Dispatcher) less(i, j int32) bool {
	a, b := &d.subs[d.ready[i]], &d.subs[d.ready[j]]
	if a.held != b.held {
		return a.held < b.held
	}
	if a.served != b.served {
		return a.served < b.served
	}
	return d.ready[i] < d.ready[j]
}

func (d *Dispatcher) swap(i, j int32) {
	d.ready[i], d.ready[j] = d.ready[j], d.ready[i]
	d.subs[d.ready[i]].at = i
	d.subs[d.ready[j]].at = j
}

func (d *Dispatcher) up(i int32) {
	for i > 0 {
		parent := (i - 1) / 2
		if !d.less(i, parent) {
			return
		}
		d.swap(i, parent)
		i = parent
	}
}

func (d *Dispatcher) down(i int32) {
	for n := int32(len(d.ready)); ; {
		child := 2*i + 1
		if child >= n {
			return
		}
		if child+1 < n && d.less(child+1, child) {
			child++
		}
		if !d.less(child, i) {
			return
		}
		d.swap(i, child)
		i = child
	}
}
