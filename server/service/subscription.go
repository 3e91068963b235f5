package service

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Range is the ids from First to Last, both included.
type Range = store.Range

// Delivery holds messages of one batch for one subscription. The receiver may keep it:
// nothing that it refers to changes later.
type Delivery struct {
	Batch     dispatch.Batch
	Ranges    []Range // of ids, ascending; nil if it is the whole batch
	Counts    []Count // of messages that have one above 0
	Bytes     uint64  // of credit
	Timeout   int64   // nanoseconds within which the subscriber must settle the messages; 0 is no limit
	Awaited   bool    // messages of the durable wait until others with their keys are settled
	Scattered bool    // the durable has priorities, so its next deliveries may be far from this one
	Passed    *Passed // messages that are not stored; nil for stored ones

	Lifetime Lifetime
}

// Messages returns how many messages d hands out.
func (d *Delivery) Messages() uint64 {
	if d.Ranges == nil {
		return uint64(d.Batch.Count)
	}
	n := uint64(0)
	for _, r := range d.Ranges {
		n += uint64(r.Last-r.First) + 1
	}
	return n
}

// runs returns the ids that d hands out.
func (d *Delivery) runs() []Range {
	if d.Ranges == nil {
		return []Range{{First: d.Batch.First, Last: d.Batch.Last()}}
	}
	return d.Ranges
}

// Count is how often a message may have been delivered before.
type Count struct {
	ID       message.ID
	Ended    uint32 // deliveries that ended without an acknowledgement
	Possible uint32 // deliveries that may have happened before a change of leader
	Lost     uint32 // of Possible: this leader has lost their subscriber
}

// MaxCredit is the greatest credit of a subscriber, in messages. It also bounds the
// data that waits for a client that does not read.
const MaxCredit = 1 << 16

// Subscription is one subscriber of one durable. Its functions run in turns of the
// group and must not block.
type Subscription struct {
	ID      uint64 // unique in this process
	Durable uint64
	Process uint64 // random, of the client process
	Attach  uint64 // of a standard durable: the number of the attachment
	Name    string // of the client, for status
	Group   string // if set, it gets messages only while Member is the active one there
	Member  uint64

	Holder  uint64 // random, and the same on all streams of the subscriber; 0 if it keeps nothing beyond this one
	Stream  uint64 // rises with each stream of the holder
	Resumes bool   // Held has all messages of earlier streams that the program still has
	Held    []Held // Attach lets the subscriber keep them
	Kept    uint64 // how many it kept

	KeepOrder bool // no message passes withheld ones while it is attached; see rivals.go

	// Deliver takes a delivery. The subscriber's credit bounds the unsettled
	// deliveries.
	Deliver func(Delivery)
	// Ended is called once when the service ends the subscription. It is not called if
	// the owner has detached the subscription.
	Ended func(perdurepb.Reason)

	// For status: the last message of the latest delivery, and of the latest accepted acknowledgement.
	Dispatched, Acked message.ID
	// Sent returns the last message that the owner has passed on to the client.
	Sent func() message.ID

	// Room is the credit for messages that are not stored, in bytes.
	Room uint64

	// Clock times the messages that the subscriber holds. The owner stops it with Core.StopClock.
	Clock dispatch.Clock

	left     int64 // messages of credit; see Steer for less than 0
	listed   bool  // the record lists its holder
	consumes bool  // it has had credit, or has asked for a message
	returned bool  // a new dispatch has waited for it
	limits   limits

	room, missed, told uint64 // see Pass
}

// Settlement holds a subscriber's acknowledgements and nacks.
type Settlement struct {
	Acks  []Range
	Nacks []Nack
	// Rejects are given back, too, but not delivered again.
	Rejects []Reject
	// Now means that the client waits for the result, so the acknowledgements do not
	// wait for an entry to piggyback on.
	Now bool
	// Done, if not nil, runs in a turn of the group after everything that was accepted
	// has been applied. owner is false if another subscriber held some of the messages.
	// lost is true if the leadership ended first.
	Done func(owner, lost bool)
}

// Given says what a subscriber does with messages that it has.
type Given uint8

const (
	Failed    Given = iota // it gives them back, and the delivery failed
	Released               // it gives them back, and no delivery is counted
	Extended               // it keeps them, and settles them within Delay from now
	Cancelled              // as Released, but its program had begun with them
)

// Nack gives messages back for redelivery, or extends the time to settle them.
type Nack struct {
	Range
	Delay  int64 // nanoseconds until redelivery; at least as the back-off of the durable says
	How    Given
	Reason string // why the delivery failed
}

// Subscription returns an attached subscriber, or nil.
func (s *Core) Subscription(id uint64) *Subscription { return s.subs[id] }

// claim is the right of one process to attach to a standard durable.
type claim struct {
	durable, process uint64
	sub              uint64 // tells claims apart if the process is unknown
}

func claimOf(sub *Subscription) claim {
	if sub.Process == 0 {
		return claim{durable: sub.Durable, sub: sub.ID}
	}
	return claim{durable: sub.Durable, process: sub.Process}
}

// Claim reserves a standard durable for a subscription until Unclaim is called, so that
// its attachment can be replicated. It returns false if the same process already
// subscribes to the durable, or has claimed it.
func (s *Core) Claim(sub *Subscription) bool {
	c := claimOf(sub)
	if other := s.claims[c]; other != nil && other != sub || s.Subscribed(sub.Durable, sub.Process) {
		return false
	}
	s.claims[c] = sub
	return true
}

// Unclaim releases the claim of a subscription, if it has one.
func (s *Core) Unclaim(sub *Subscription) {
	if c := claimOf(sub); s.claims[c] == sub {
		delete(s.claims, c)
		delete(s.refusing, c)
		if t := s.durables[sub.Durable]; t != nil {
			s.markReady(t) // it may be the turn of a standby
		}
	}
}

// Subscribers returns the subscribers of a durable.
func (s *Core) Subscribers(durable uint64) (subs []*Subscription) {
	if t := s.durables[durable]; t != nil {
		for _, id := range t.subs {
			subs = append(subs, s.subs[id])
		}
	}
	return subs
}

// Held returns how many unsettled messages a subscription holds.
func (s *Core) Held(id uint64) uint64 {
	sub := s.subs[id]
	if sub == nil {
		return 0
	}
	return s.durables[sub.Durable].d.Unacked(id)
}

// Unheld removes the messages that the subscribers of a durable hold from found, and returns the rest. Only
// a leader knows them.
func (s *Core) Unheld(durable uint64, found []store.Found) []store.Found {
	t := s.durables[durable]
	if t == nil {
		return found
	}
	rest := found[:0]
	for _, f := range found {
		var runs []Range
		for _, r := range f.Runs {
			runs = t.d.Unheld(r.First, r.Last, runs)
		}
		if f.Runs = runs; len(runs) > 0 {
			rest = append(rest, f)
		}
	}
	return rest
}

// Users yields every durable that has subscribers, or had some under this leader: its store, how
// many unsettled messages its subscribers hold, and how many there are.
func (s *Core) Users(yield func(store, unacked, subscribers uint64)) {
	for id, t := range s.durables {
		if d, ok := s.Machine.Durable(id); ok {
			yield(d.Store(), t.d.Held().Held, t.users())
		}
	}
}
