package client

import (
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// chunk is one frame of deliveries. The subscription's lock guards the fields after
// link.
type chunk struct {
	sub  *Subscription
	link *subscribeLink
	*payload
	count int // of the messages in batch, also after forgo has freed it
	ids   idRanges
	stamp int64
	*counts
	each     uint64        // credit in bytes that each message takes
	passed   bool          // the messages are not stored: see NonPersistent
	timeout  time.Duration // the ack_timeout of the durable; 0 for none
	arrived  time.Time     // set only with a timeout
	lifetime *lifetime     // nil if no message can expire

	events  []keyEvent    // of a durable with keys; such a chunk has no batch
	drained chan struct{} // closed when all events are handed out

	settled []uint64         // a bit for each position
	answers map[int]*syncAck // by position: the result of every AckSync call for it
	left    int              // positions without the bit
	rest    uint64           // credit in bytes that is given back with the last message
	next    int              // position to hand out next
	at      int              // its range in ids
	id      message.ID
	shed    []uint64 // a bit for each position; nil before the first Shed
	forgone int      // positions that were shed, or will never be handed out

	notes         map[int]*note // by position
	listed        bool          // in the subscription's holding
	before, after *chunk        // there

	// The memory of ids and settled, if they are short.
	oneRange [1]idRange
	oneWord  [1]uint64
}

// payload has the messages of a chunk. A chunk has noPayload after forgo, so a message that was shed takes little memory.
type payload struct {
	batch  message.Batch
	memory []byte // that has the batch, if the subscription recycles it
}

// counts has the earlier deliveries of the messages of a chunk. Most chunks share noCounts.
type counts struct {
	counted               []uint32 // positions with a count, ascending
	ended, possible, lost []uint32
}

// Nobody changes these.
var (
	noPayload = new(payload)
	noCounts  = new(counts)
)

// mark sets the bit of a position, and reports whether it was not set before.
func (c *chunk) mark(pos int) bool {
	word, bit := &c.settled[pos/64], uint64(1)<<(pos%64)
	if *word&bit != 0 {
		return false
	}
	*word |= bit
	c.left--
	return true
}

// answer keeps the outcome that AckSync returns for a position.
func (c *chunk) answer(pos int, a *syncAck) {
	if c.answers == nil {
		c.answers = make(map[int]*syncAck)
	}
	c.answers[pos] = a
}

func (c *chunk) marked(pos int) bool { return c.settled[pos/64]&(1<<(pos%64)) != 0 }

// unsettled yields the unsettled messages at the positions in [from, to).
func (c *chunk) unsettled(from, to int, yield func(pos int, id message.ID)) {
	pos := 0
	for _, r := range c.ids {
		for id := r.first; id <= r.last && pos < to; id++ {
			if pos >= from && !c.marked(pos) {
				yield(pos, id)
			}
			pos++
		}
	}
}

// pop returns the next delivery that is not settled yet; false at the end.
func (c *chunk) pop() (Delivery, bool) {
	if c.events != nil {
		return c.popEvent()
	}
	for c.next < c.count {
		d := Delivery{c: c, id: c.id, pos: c.next}
		c.next++
		if c.id < c.ids[c.at].last {
			c.id++
		} else if c.at+1 < len(c.ids) {
			c.at++
			c.id = c.ids[c.at].first
		}
		if !c.marked(d.pos) {
			return d, true
		}
	}
	return Delivery{}, false
}

// holds reports whether the chunk may have something for the program. A settled one stays in the queue until the next Receive.
func (c *chunk) holds() bool { return c.events != nil || c.left > 0 }

// newChunk checks a frame of messages.
func newChunk(s *Subscription, l *subscribeLink, frame *perdurepb.SubscribeResponse) (*chunk, error) {
	batch, err := message.ParseBatch(frame.Batch)
	if err != nil {
		return nil, err
	}
	d := frame.Delivery
	c := &chunk{
		sub: s, link: l, payload: &payload{batch: batch}, count: batch.Count(), counts: noCounts, stamp: d.Stamp,
		timeout: time.Duration(d.AckTimeoutMs) * time.Millisecond, lifetime: lifetimeOf(d),
	}
	if len(d.Counted) > 0 {
		c.counts = &counts{d.Counted, d.Ended, d.Possible, d.Lost}
	}
	if c.ids, err = appendRanges(c.oneRange[:0], d.Ids, batch.Count()); err != nil {
		return nil, err
	}
	c.id = c.ids[0].first
	c.left = batch.Count()
	c.settled = append(c.oneWord[:], make([]uint64, (c.left-1)/64)...)
	c.each = d.Bytes / uint64(c.left)
	c.rest = d.Bytes % uint64(c.left)
	return c, nil
}

// appendRanges checks the ids of the messages in a frame, and appends them to an empty list. They are ranges, first and last each.
func appendRanges(ids idRanges, ends []uint64, messages int) (idRanges, error) {
	count := uint64(0)
	if len(ends)%2 != 0 || len(ends) == 0 {
		return nil, fmt.Errorf("%w: %d ends of id ranges", message.ErrCorrupt, len(ends))
	}
	ids = slices.Grow(ids, len(ends)/2)
	for i := 0; i < len(ends); i += 2 {
		r := idRange{message.ID(ends[i]), message.ID(ends[i+1])}
		disorder := r.last < r.first || i > 0 && r.first <= ids[len(ids)-1].last
		if disorder || r.last-r.first >= message.MaxBatchMessages {
			return nil, fmt.Errorf("%w: id range %d to %d", message.ErrCorrupt, r.first, r.last)
		}
		count += uint64(r.last-r.first) + 1
		ids = append(ids, r)
	}
	if count != uint64(messages) {
		return nil, fmt.Errorf("%w: %d ids for %d messages", message.ErrCorrupt, count, messages)
	}
	return ids, nil
}
