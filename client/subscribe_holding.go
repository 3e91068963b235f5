package client

import (
	"cmp"
	"math"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// A delivery outlives its stream. The subscription names the messages that the program has on its next
// stream, and the leader lets it keep them. It drops those that were only prefetched. If a server
// delivers a message again that the subscription has, the subscription drops that copy.

const (
	// The limits of what a subscription names. It may lose the messages beyond them.
	maxHeldRanges   = 1 << 17
	maxHeldMessages = 1 << 21
	// maxClosed is how many closed subscriptions a client names.
	maxClosed = 64
)

// KeepOrder puts the order of a shared durable before its pace, while this subscription is open. After a change of leader, no message
// then passes those that an absent subscriber may hold. That can stop the durable for client_timeout. A lone subscriber needs no
// such option; use it if several take turns.
func KeepOrder() SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.keepOrder = true })
}

// holding has the chunks with unsettled messages. The subscription's lock guards it.
type holding struct {
	byStamp map[int64]*chunk // the first of a list; a copy has the stamp of its original
	highest message.ID       // that has arrived; no id above it is a copy
}

// note is what the subscription knows of a delivery beside its chunk. Few deliveries have one.
type note struct {
	failed uint32    // of a copy that was dropped
	until  time.Time // the end of the last extension
	lapsed bool      // its ack_timeout has passed, and the message has come again
}

func (c *chunk) note(pos int) *note {
	if c.notes[pos] == nil {
		if c.notes == nil {
			c.notes = map[int]*note{}
		}
		c.notes[pos] = new(note)
	}
	return c.notes[pos]
}

// failed returns how many deliveries of the message at a position had failed when it came last.
func (c *chunk) failed(pos int) uint32 {
	failed, _ := countsOf(c.counted, c.ended, c.possible, pos)
	if n := c.notes[pos]; n != nil {
		return max(uint32(failed), n.failed)
	}
	return uint32(failed)
}

func (c *chunk) lapsed(pos int) bool { return c.notes[pos] != nil && c.notes[pos].lapsed }

// position returns where a chunk has a message.
func (c *chunk) position(id message.ID) (pos int, ok bool) {
	for _, r := range c.ids {
		if id <= r.last {
			return pos + int(id-r.first), id >= r.first
		}
		pos += int(r.last-r.first) + 1
	}
	return 0, false
}

func (c *chunk) lastID() message.ID { return c.ids[len(c.ids)-1].last }

func (h *holding) add(c *chunk) {
	if h.byStamp == nil {
		h.byStamp = map[int64]*chunk{}
	}
	if c.after = h.byStamp[c.stamp]; c.after != nil {
		c.after.before = c
	}
	h.byStamp[c.stamp], c.listed = c, true
}

func (h *holding) remove(c *chunk) {
	switch {
	case !c.listed:
		return
	case c.before != nil:
		c.before.after = c.after
	case c.after != nil:
		h.byStamp[c.stamp] = c.after
	default:
		delete(h.byStamp, c.stamp)
	}
	if c.after != nil {
		c.after.before = c.before
	}
	c.before, c.after, c.listed = nil, nil, false
}

// chunks yields all chunks. The caller may remove the one that it got.
func (h *holding) chunks(yield func(*chunk) bool) {
	for _, c := range h.byStamp {
		for c != nil {
			after := c.after
			if !yield(c) {
				return
			}
			c = after
		}
	}
}

// begun yields the deliveries that the program has.
func (h *holding) begun(yield func(c *chunk, pos int, id message.ID)) {
	for c := range h.chunks {
		c.unsettled(0, c.next, func(pos int, id message.ID) {
			if !c.lapsed(pos) {
				yield(c, pos, id)
			}
		})
	}
}

// clear forgets all deliveries, because they have ended.
func (h *holding) clear() {
	for c := range h.chunks {
		h.remove(c)
	}
	h.highest = 0
}

// stands reports whether an unsettled delivery has not ended, as far as the subscription knows.
func (d Delivery) stands() bool { return d.c.listed && !d.c.lapsed(d.pos) }

// hold records a chunk that has arrived, without the messages that the subscription has already.
func (s *Subscription) hold(c *chunk) {
	h := &s.mu.holding
	if c.ids[0].first <= h.highest {
		for o := h.byStamp[c.stamp]; o != nil; {
			after := o.after
			if o.ids[0].first <= c.lastID() && c.ids[0].first <= o.lastID() {
				s.merge(o, c)
			}
			o = after
		}
	}
	if h.highest = max(h.highest, c.lastID()); c.left > 0 {
		h.add(c)
	}
}

// merge decides between the messages of o and their copies in c. The program keeps what it has, unless
// ack_timeout has ended that delivery. Of two messages in the queue, the one with the later count stays.
func (s *Subscription) merge(o, c *chunk) {
	c.unsettled(0, c.count, func(pos int, id message.ID) {
		at, ok := o.position(id)
		if !ok || o.marked(at) || o.lapsed(at) {
			return
		}
		switch later := c.failed(pos) > o.failed(at); {
		case later && at >= o.next:
			s.drop(o, at)
		case later && c.timeout > 0:
			o.note(at).lapsed = true
		case later:
			o.note(at).failed = c.failed(pos)
			fallthrough
		default:
			s.drop(c, pos)
		}
	})
}

// drop ends a delivery of the present stream that the program has not got.
func (s *Subscription) drop(c *chunk, pos int) {
	c.mark(pos)
	c.forgo()
	s.giveBack(c, pos)
}

// dropPrefetched ends the deliveries that the program has not got, because their stream has ended.
func (s *Subscription) dropPrefetched() {
	for c := range s.mu.holding.chunks {
		c.unsettled(c.next, c.count, func(pos int, _ message.ID) {
			c.mark(pos)
			c.forgo()
		})
		if c.left == 0 {
			s.mu.holding.remove(c)
		}
	}
}

// holder returns what the subscription says of itself on a new stream.
func (s *Subscription) holder() *perdurepb.Holder {
	h := &perdurepb.Holder{Id: s.id, Closed: s.c.closedHolders(), KeepOrder: s.cfg.keepOrder}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.streams++
	if h.Stream = s.mu.streams; s.mu.opened == nil {
		return h
	}
	h.LastingLineage, h.Token = s.mu.opened.LastingLineage, s.mu.token
	var begun []nack
	s.mu.holding.begun(func(c *chunk, pos int, id message.ID) {
		begun = appendNack(begun, nack{idRange: idRange{id, id}, failed: c.failed(pos)})
	})
	slices.SortFunc(begun, func(a, b nack) int { return cmp.Compare(a.first, b.first) })
	var named []nack
	for _, n := range slices.Concat(begun, s.mu.ledger.givenBack()) {
		if !n.release { // another subscriber may have a released one, with the same count
			named = appendNack(named, nack{idRange: n.idRange, failed: n.failed})
		}
	}
	for _, r := range s.mu.ledger.acknowledged() {
		named = append(named, nack{idRange: r, failed: math.MaxUint32})
	}
	left := maxHeldMessages
	for _, n := range named[:min(len(named), maxHeldRanges)] {
		if left -= int(n.last-n.first) + 1; left < 0 {
			break
		}
		h.Held = append(h.Held, &perdurepb.HeldRange{First: uint64(n.first), Last: uint64(n.last), Failed: n.failed})
	}
	return h
}

// resume continues on a stream whose server has taken what the subscription named. given are the
// deliveries that the program gave back without an answer. The caller holds the lock.
func (s *Subscription) resume(given []nack, acknowledged idRanges) {
	g := &s.mu.ledger
	latest := map[message.ID]nack{}
	for _, n := range given {
		for id := n.first; id <= n.last; id++ {
			latest[id] = n
		}
	}
	s.mu.holding.begun(func(c *chunk, pos int, id message.ID) {
		delete(latest, id) // the message has come again since
		if n := c.notes[pos]; n != nil && time.Until(n.until) > 0 {
			g.extend(id, time.Until(n.until))
		}
	})
	for _, n := range given {
		for id := n.first; id <= n.last; id++ {
			if last, ok := latest[id]; ok && !acknowledged.has(id) {
				last.idRange = idRange{id, id}
				g.nack(last)
			}
			delete(latest, id)
		}
	}
}

// holdUnder notes the token of the subscriber's group. Deliveries under another one have ended: their
// fence no longer holds. The caller holds the lock.
func (s *Subscription) holdUnder(token uint64) {
	if token != s.mu.token {
		s.mu.token = token
		s.mu.holding.clear()
	}
}

// closedHolders returns the subscriptions that have ended last. Those without an answer of their server have precedence.
func (c *Client) closedHolders() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lastClosed(slices.Concat(c.mu.leftHolders, c.mu.closedHolders))
}

func lastClosed(holders []uint64) []uint64 { return holders[max(0, len(holders)-maxClosed):] }

// noteClosed records such a subscription. Its server may still have its stream. Even if that leader has answered the close,
// it may be lost before its log has it. The next leader would then wait for the subscription.
func (c *Client) noteClosed(holder uint64, answered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := &c.mu.closedHolders
	if answered {
		list = &c.mu.leftHolders
	}
	*list = lastClosed(append(*list, holder))
}
