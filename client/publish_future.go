package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// Receipt describes the outcome of a published message.
type Receipt struct {
	// Store is the name of the store that holds the message.
	Store string
	// Confirmed says that the message is stored with the given Durability. It is false
	// if the endpoint confirms nothing: then the message was sent, and it is unknown
	// whether it was stored.
	Confirmed bool
	// ID is the message's id in the store. It is 0 if the endpoint confirms nothing,
	// or if the store had already forgotten the ids when a resent batch asked for
	// them.
	ID message.ID
	// Duplicate says that the message had already been stored: under the same publish key, or
	// because the client had to send it again.
	Duplicate bool
	// Interested says that at least one durable wants some message of the batch. It is
	// false if the endpoint confirms nothing, because then it is unknown.
	Interested bool
	// Unwanted says that the store has dropped this message, because no durable wants it. It is false if that
	// is unknown. The repeat of a transaction tells it only if nothing is Interested.
	Unwanted bool
	// Durability is that of the store's cluster.
	Durability Durability
}

// Durability says what a confirmed message survives.
type Durability uint8

// The durabilities.
const (
	DurabilityUnknown Durability = iota
	Memory                       // held by a majority of servers in memory
	Async                        // written by a majority, not yet forced to disk
	Sync                         // forced to disk by a majority
)

// String returns "memory", "async", "sync" or "unknown".
func (d Durability) String() string {
	switch d {
	case Memory:
		return "memory"
	case Async:
		return "async"
	case Sync:
		return "sync"
	}
	return "unknown"
}

func durabilityOf(d perdurepb.Durability) Durability {
	switch d {
	case perdurepb.Durability_DURABILITY_MEMORY:
		return Memory
	case perdurepb.Durability_DURABILITY_ASYNC:
		return Async
	case perdurepb.Durability_DURABILITY_SYNC:
		return Sync
	}
	return DurabilityUnknown
}

// batch is a group of messages that are sent together and share one outcome. The
// publisher's lock guards the fields that change. Read receipt and err only after
// done is closed, or told was nudged.
type batch struct {
	data     []byte // encoded; nil while messages are still added
	memory   []byte // that data is a part of, to be used again; nil if it is not
	count    int
	born     time.Time // when its first message was published
	called   time.Time // of a transaction: when its first try began
	left     time.Time // when it was last handed to a stream
	sent     bool      // to some stream, under its present number: it may be stored
	doubted  bool      // sent to a stream that has ended: a refusal on a later one does not prove that it is not stored
	handed   int       // how often to a stream
	complete bool
	refused  bool // never taken: nothing of it was or will be sent

	of     *Publisher                 // that has taken it; nil if it was refused
	async  bool                       // the program has a Future of it
	unread atomic.Pointer[unreported] // that counts its failure, until the program reads it

	chosen    bool        // the program has chosen its compression
	divisible bool        // the publisher has gathered its messages, and the program has not
	halves    []*batch    // that have taken its place; it is complete when both are
	whole     *batch      // of which it is a half
	halved    atomic.Bool // halves is set, so a caller without the lock may read it

	delays []delays // until they are delivery times
	asked  bool     // the publisher has asked for the time since the batch came into the window
	origin origin
	marks  []byte // see PublishRequest.DelayMarks

	transaction bool     // data has the head and the batches of a transaction
	keyed       bool     // which has a publish key
	outlived    bool     // that key, when it was last handed to a stream
	posts       []uint64 // the first id of each of them, when done is closed
	stores      []string // and the store of each

	told    wakeUp        // wakes the call of Publish that has begun the batch; nil if none has
	done    chan struct{} // nil as long as only that call waits; see share
	receipt Receipt       // of the first message; the others have the following ids
	err     error

	unwanted []byte // see PublishOutcome.Unwanted
}

// dropped reports whether the store has dropped message i. The batch is complete.
func (b *batch) dropped(i int) bool {
	return b.receipt.ID != 0 && (!b.receipt.Interested || i/8 < len(b.unwanted) && b.unwanted[i/8]&(1<<(i%8)) != 0)
}

// receiptOf returns the receipt of message i. The batch is complete.
func (b *batch) receiptOf(i int) Receipt {
	r := b.receipt
	if r.ID != 0 {
		r.ID, r.Unwanted = r.ID+message.ID(i), b.dropped(i)
	}
	return r
}

func newBatch() *batch { return &batch{done: make(chan struct{})} }

// share lets others wait for a batch that is not complete. The publisher then never uses the batch again.
func (b *batch) share() {
	if b.done == nil {
		b.done = make(chan struct{})
	}
}

// failedBatch returns the batch of a message that was refused at once.
func failedBatch(err error) *batch {
	b := newBatch()
	b.refused = true
	b.finish(Receipt{}, err)
	return b
}

// finish completes the batch. Only the first call counts.
func (b *batch) finish(r Receipt, err error) {
	if b.complete {
		return
	}
	b.complete = true
	b.receipt, b.err = r, err
	if b.told.nudge(); b.done != nil {
		close(b.done)
	}
	if w := b.whole; w != nil && w.halves[0].complete && w.halves[1].complete {
		w.finish(Receipt{}, nil)
	}
}

// Future is the pending outcome of one message. It is a small value, and all copies
// are equivalent.
type Future struct {
	b *batch
	i int // position in the batch
}

// Done returns a channel that is closed when the outcome is known.
func (f Future) Done() <-chan struct{} { return f.b.done }

// Refused returns why the publisher refused the message, such as
// ErrMessageTooLarge, or nil if it accepted the message. It does not wait. A
// refused message was never sent, and messages that are published after it are not
// affected.
func (f Future) Refused() error {
	if f.b.refused {
		return f.b.report()
	}
	return nil
}

// Wait waits for the outcome and returns it. If ctx ends first, the message is
// still being sent, and the error is ErrOutcomeUnknown joined with the error of
// ctx.
func (f Future) Wait(ctx context.Context) (Receipt, error) { return f.await(ctx, f.b.done) }

func (f Future) await(ctx context.Context, done <-chan struct{}) (Receipt, error) {
	select {
	case <-done:
	default:
		if f.b.halved.Load() {
			return f.inPart(ctx)
		}
		select {
		case <-done:
		case <-ctx.Done():
			if f.b.halved.Load() {
				return f.inPart(ctx)
			}
			return Receipt{}, errors.Join(ErrOutcomeUnknown, waited(ctx, f.b.of.whyWaiting()))
		}
	}
	b, i := f.b.holder(f.i)
	if b.err != nil {
		return Receipt{}, b.report()
	}
	return b.receiptOf(i), nil
}

// inPart waits only for the part of a halved batch that has the message. The other parts may wait for room much longer.
func (f Future) inPart(ctx context.Context) (Receipt, error) {
	b, i := f.b.holder(f.i)
	return Future{b, i}.Wait(ctx)
}

// Unwanted returns how many messages of the batch of [Publisher.PublishBatchAsync] the store has dropped,
// because no durable wants them. It is 0 until Wait can return a receipt.
func (f Future) Unwanted() (n int) {
	select {
	case <-f.b.done:
	default:
		return 0
	}
	for i := range f.b.count {
		if f.b.dropped(i) {
			n++
		}
	}
	return n
}
