package channelstate

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// Verdict says what becomes of a delivered message.
type Verdict uint8

// The verdicts.
const (
	Ack     Verdict = iota + 1
	Requeue         // it is delivered again
	Drop            // it becomes a dead letter, or is deleted
)

// Settlement is the end of a delivery.
type Settlement[D any] struct {
	Delivery D
	Verdict  Verdict
}

// held is a delivery with its tag. It stays in its list for a while after it was settled.
type held[D any] struct {
	tag      uint64
	deadline int64 // 0 for none
	delivery D
	settled  bool
}

type pending[D any] struct {
	held[D]
	verdict Verdict
}

type mode uint8

const (
	plain mode = iota
	confirming
	transacting
)

// State is the state of one channel. D is the caller's type for a delivery, and P for a publish. The zero State is that of a channel that has just been opened.
type State[D, P any] struct {
	mode mode

	lastTag uint64
	held    []held[D] // by tag
	settled int       // of these

	publishes []P // of the open transaction
	pending   []pending[D]

	confirmed uint64 // the last publish that has its confirmation
}

// Deliver returns the tag of a delivery that needs no acknowledgement.
func (c *State[D, P]) Deliver() uint64 {
	c.lastTag++
	return c.lastTag
}

// Hold returns the tag of a delivery that the client must settle before a deadline, or at any time if that is 0.
func (c *State[D, P]) Hold(d D, deadline int64) uint64 {
	c.held = append(c.held, held[D]{tag: c.Deliver(), deadline: deadline, delivery: d})
	return c.lastTag
}

// Unsettled returns how many deliveries the channel holds. Those that an open transaction has settled count too.
func (c *State[D, P]) Unsettled() int { return len(c.held) - c.settled + len(c.pending) }

// Overdue returns the tag of a delivery whose deadline has passed, or 0.
func (c *State[D, P]) Overdue(now int64) uint64 {
	for i := range c.held {
		if h := &c.held[i]; !h.settled && h.deadline != 0 && h.deadline <= now {
			return h.tag
		}
	}
	return 0
}

// Settle settles the delivery with a tag, or with multiple all up to it. With multiple, the tag 0 stands for all deliveries.
// It appends the settlements to dst, but a transaction keeps them until its commit.
func (c *State[D, P]) Settle(dst []Settlement[D], tag uint64, multiple bool, v Verdict) ([]Settlement[D], error) {
	from, found := slices.BinarySearchFunc(c.held, tag, func(h held[D], tag uint64) int { return cmp.Compare(h.tag, tag) })
	to := from + 1
	switch {
	case multiple && tag == 0:
		to = len(c.held)
	case !found || c.held[from].settled:
		return dst, wire.Errorf(wire.PreconditionFailed, "unknown delivery tag %d", tag)
	case multiple:
		from = 0
	}
	c.take(from, to, func(h held[D]) {
		if c.mode == transacting {
			c.pending = append(c.pending, pending[D]{h, v})
		} else {
			dst = append(dst, Settlement[D]{h.delivery, v})
		}
	})
	return dst, nil
}

// take removes the unsettled deliveries among held[from:to], and yields them.
func (c *State[D, P]) take(from, to int, yield func(held[D])) {
	for i := from; i < to; i++ {
		if h := c.held[i]; !h.settled {
			c.held[i] = held[D]{tag: h.tag, settled: true}
			c.settled++
			yield(h)
		}
	}
	if 2*c.settled >= len(c.held) {
		c.held, c.settled = slices.DeleteFunc(c.held, func(h held[D]) bool { return h.settled }), 0
	}
	for len(c.held) > 0 && c.held[0].settled { // so the next call with multiple begins behind them
		c.held, c.settled = c.held[1:], c.settled-1
	}
}

// Recover gives all unsettled deliveries back at once, also during a transaction.
func (c *State[D, P]) Recover() (all []Settlement[D]) {
	c.take(0, len(c.held), func(h held[D]) { all = append(all, Settlement[D]{h.delivery, Requeue}) })
	return all
}

// Close ends the channel. It returns the deliveries that it held, and the publishes of an open transaction.
func (c *State[D, P]) Close() (deliveries []D, publishes []P) {
	publishes = c.rollback()
	c.take(0, len(c.held), func(h held[D]) { deliveries = append(deliveries, h.delivery) })
	return deliveries, publishes
}

// SelectConfirms makes the channel confirm its later publishes. The caller has reported the outcomes of all earlier ones.
func (c *State[D, P]) SelectConfirms() error {
	if c.mode == transacting {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	c.mode = confirming
	return nil
}

// Confirming reports whether the channel confirms publishes.
func (c *State[D, P]) Confirming() bool { return c.mode == confirming }

// Confirmation is a basic.ack or a basic.nack for publishes.
type Confirmation struct {
	Tag              uint64
	Multiple, Stored bool
}

// Confirm takes the outcome of the oldest publish that has none. It appends the confirmation to dst, or joins it to the last one there.
func (c *State[D, P]) Confirm(dst []Confirmation, stored bool) []Confirmation {
	if c.mode != confirming {
		return dst
	}
	c.confirmed++
	if n := len(dst) - 1; n >= 0 && dst[n].Stored == stored {
		dst[n].Tag, dst[n].Multiple = c.confirmed, true
		return dst
	}
	return append(dst, Confirmation{Tag: c.confirmed, Stored: stored})
}

var errNoTransaction = wire.Errorf(wire.PreconditionFailed, "channel is not transactional")

// SelectTransactions makes the channel keep publishes and settlements until a commit.
func (c *State[D, P]) SelectTransactions() error {
	if c.mode == confirming {
		return wire.Errorf(wire.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	c.mode = transacting
	return nil
}

// Transacting reports whether the channel uses transactions.
func (c *State[D, P]) Transacting() bool { return c.mode == transacting }

// Keep adds a publish to the open transaction.
func (c *State[D, P]) Keep(p P) { c.publishes = append(c.publishes, p) }

// Transaction returns the content of the open transaction, and changes nothing. The caller stores it, and then calls Committed.
func (c *State[D, P]) Transaction() (publishes []P, settlements []Settlement[D], err error) {
	if c.mode != transacting {
		return nil, nil, errNoTransaction
	}
	for _, p := range c.pending {
		settlements = append(settlements, Settlement[D]{p.delivery, p.verdict})
	}
	return c.publishes, settlements, nil
}

// Committed begins the next transaction.
func (c *State[D, P]) Committed() { c.publishes, c.pending = nil, nil }

// Rollback drops the open transaction, and returns its publishes.
func (c *State[D, P]) Rollback() ([]P, error) {
	if c.mode != transacting {
		return nil, errNoTransaction
	}
	return c.rollback(), nil
}

func (c *State[D, P]) rollback() []P {
	if len(c.pending) > 0 {
		c.held, c.settled = slices.DeleteFunc(c.held, func(h held[D]) bool { return h.settled }), 0
		for _, p := range c.pending {
			c.held = append(c.held, p.held)
		}
		slices.SortFunc(c.held, func(a, b held[D]) int { return cmp.Compare(a.tag, b.tag) })
	}
	defer c.Committed()
	return c.publishes
}
