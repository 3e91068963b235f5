package client

import (
	"context"
	"encoding/hex"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Limits and defaults of Take and Settle.
const (
	// MaxTake bounds the messages of one take.
	MaxTake = 10_000
	// DefaultTakeBytes is the default of TakeOptions.MaxBytes.
	DefaultTakeBytes = 4 << 20
	// MaxWaitingTakes bounds the calls of Take that a client has under way for one durable. Further calls fail with
	// ErrOverloaded.
	MaxWaitingTakes = 16384
	// MaxSettlements bounds the settlements of one call.
	MaxSettlements = 16384

	// DefaultLease is the lease of a durable without an ack_timeout.
	DefaultLease = 30 * time.Second
	// MinLease is the shortest lease.
	MinLease = 100 * time.Millisecond
	// MaxLease is the longest lease. Extend can renew it again and again.
	MaxLease = 12 * time.Hour
)

// TakeOptions say what a take asks for. The zero value takes one message, if there is one now.
type TakeOptions struct {
	// Max bounds the messages; 0 means 1.
	Max int
	// MaxBytes bounds their stored size, but one message always fits. Each counts as its share of its batch.
	// 0 means DefaultTakeBytes.
	MaxBytes int
	// Wait is how long to wait for the first message. Without a leader, Take can block for longer, so give ctx a deadline.
	Wait time.Duration
	// Lease is how long the messages stay with their taker. 0 means the durable's ack_timeout, or else DefaultLease.
	Lease time.Duration
	// Worker is for gateways: a random number of the program for which they take. When that program crashes with several messages,
	// the leader finds out which one is the cause. 0 means this client.
	Worker uint64
	// Caller is for gateways, too. Operators see it as the worker of the durable, instead of this client.
	Caller *Caller
}

// Caller is for gateways. It describes the program for which one calls. Do not change it after its first use.
type Caller struct {
	// ID is not 0, and is the same in all calls of the program.
	ID uint64
	// Name and Address are cut to 256 bytes.
	Name, Address string
	// Brief says that the program may never call under this ID again. Then it counts only while it waits or has a lease.
	Brief bool
}

// proto returns nil for nil. A text that is not UTF-8 would end the stream of all callers.
func (c *Caller) proto() *perdurepb.Caller {
	if c == nil {
		return nil
	}
	fit := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), message.MaxNameLen)], "?") }
	return &perdurepb.Caller{Id: c.ID, Name: fit(c.Name), Address: fit(c.Address), Brief: c.Brief}
}

func (o TakeOptions) validate() error {
	if o.Max < 0 || o.Max > MaxTake || o.MaxBytes < 0 || o.Wait < 0 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a take of %d messages and %d bytes, with a wait of %v: none may be negative, "+
			"and at most %d messages are allowed", o.Max, o.MaxBytes, o.Wait, MaxTake)
	}
	return checkLease(o.Lease)
}

func checkLease(d time.Duration) error {
	if d != 0 && (d < MinLease || d > MaxLease) {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a lease of %v: it must be %v to %v", d, MinLease, MaxLease)
	}
	return nil
}

// Take takes messages from a standard or shared durable, which must exist. The cluster has stored their lease
// when Take returns. No subscriber or other take gets them until they are settled, or the lease ends. Its end
// counts as a failed delivery, unless this client was lost with several messages. The lease outlasts this client,
// and any client can settle its messages by their receipts.
//
// An empty result means that the leader had nothing to deliver until the end of the wait. A standard durable
// delivers nothing while one of its messages is leased, and refuses takes with ErrAlreadySubscribed while it has a subscriber.
// If the durable is deleted during the wait, the error is ErrNoSuchDurable, unless a new one has its name by then.
//
// If ctx ends or the leader changes before the answer has arrived, the client releases the messages, so no delivery
// fails. Many goroutines may call Take at once. Their calls share a stream, and entries of the log.
func (c *Client) Take(ctx context.Context, endpoint, durable string, o TakeOptions) ([]Taken, error) {
	_, taken, err := c.SettleAndTake(ctx, endpoint, durable, nil, o)
	return taken, err
}

// SettleAndTake is Settle and then Take, in one round trip. If only the take fails, it returns the results and an error.
func (c *Client) SettleAndTake(ctx context.Context, endpoint, durable string, settlements []Settlement, o TakeOptions) (results []error, taken []Taken, err error) {
	if err = o.validate(); err == nil {
		results, taken, err = c.settleAndTake(ctx, takeKey{endpoint, durable}, settlements, &o)
	}
	if err != nil {
		err = clienterr.During(err, "take from durable %q of %q", durable, endpoint)
	}
	return results, taken, err
}

// settleAndTake takes nothing if o is nil.
func (c *Client) settleAndTake(ctx context.Context, key takeKey, settlements []Settlement, o *TakeOptions) (results []error, taken []Taken, err error) {
	if err := key.validate(); err != nil {
		return nil, nil, err
	}
	settle, err := newSettleCall(key, settlements)
	if err != nil {
		return nil, nil, err
	}
	var take *takeCall
	if o != nil {
		take = &takeCall{options: *o, hurried: o.Wait == 0, done: make(chan struct{})}
	}
	if settle.done == nil && take == nil {
		return settle.results, nil, nil
	}
	for again := true; ; again = false {
		if ctx.Err() != nil {
			return nil, nil, context.Cause(ctx)
		}
		s, joined, err := c.submit(key, settle, take)
		if err != nil {
			return nil, nil, err
		}
		results, taken, err = s.await(ctx, settle, take)
		// The stream was another caller's, and its refusal may be older than this call.
		if err == nil || !again || !joined || !s.refusedUnsent(settle, take) {
			c.answerSettled(key.endpoint, settlements, results)
			return results, taken, err
		}
	}
}

// Taken is a message under a lease. It is a small value. Its methods are those of a [Delivery].
type Taken struct {
	d  Delivery
	of *grant
}

// grant is what the messages of a take have in common.
type grant struct {
	takeKey
	lineage, lease uint64
	time, limit    time.Duration
	ordered        bool
}

// ID returns the message's id in its store. It is no key for other systems: see [Delivery.ID].
func (t Taken) ID() message.ID { return t.d.ID() }

// Stamp returns when the message was stored, by the clock of the cluster.
func (t Taken) Stamp() time.Time { return t.d.Stamp() }

// DeliveryCount returns how many times the message was, or may have been, delivered before.
func (t Taken) DeliveryCount() int { return t.d.DeliveryCount() }

// FailedDeliveries returns how many earlier deliveries failed.
func (t Taken) FailedDeliveries() int { return t.d.FailedDeliveries() }

// Message decodes the whole message. You may keep the result, but must not change it.
func (t Taken) Message() (message.Message, error) { return t.d.Message() }

// Body returns the body without decoding the rest of the message.
func (t Taken) Body() []byte { return t.d.Body() }

// Key returns the key of the message.
func (t Taken) Key() string { return t.d.Key() }

// Header returns a header, or false if the message has none of this name.
func (t Taken) Header(name string) (string, bool) { return t.d.Header(name) }

// Field returns a field, as [Delivery.Field] does.
func (t Taken) Field(name string) message.Value { return t.d.Field(name) }

// Lease returns for how long the message was leased. That time began shortly before Take returned.
func (t Taken) Lease() time.Duration {
	if t.of == nil {
		return 0
	}
	return t.of.time
}

// AckTimeout returns the ack_timeout of the durable, or 0. A program that extends leases by itself should end at that time.
func (t Taken) AckTimeout() time.Duration {
	if t.of == nil {
		return 0
	}
	return t.of.limit
}

// TimeLeft returns the rest of the message's time to live, or false if it has none. A program that keeps messages in a queue of
// its own should release one whose time is over.
func (t Taken) TimeLeft() (time.Duration, bool) {
	if t.of == nil || t.d.c.lifetime == nil {
		return 0, false
	}
	return t.d.timeLeft()
}

// Age returns how much of the message's time to live had passed at its delivery. Outages and suspensions do not count, as they
// would in the time since Stamp. It may be 0 for a message that cannot expire.
func (t Taken) Age() time.Duration {
	if t.of == nil || t.d.c.lifetime == nil {
		return 0
	}
	return max(t.d.c.lifetime.age, 0)
}

// Ordered reports whether the message is of a standard durable. Its order holds only if the program handles one message after the other.
func (t Taken) Ordered() bool { return t.of != nil && t.of.ordered }

// Receipt returns the receipt with which any client can settle the message, or reply to it.
func (t Taken) Receipt() LeaseReceipt {
	if t.of == nil {
		return LeaseReceipt{}
	}
	r := LeaseReceipt{Endpoint: t.of.endpoint, Durable: t.of.durable, ID: t.d.id, lineage: t.of.lineage, lease: t.of.lease}
	if text, ok := t.Header(replyHeader); ok {
		if b, err := hex.DecodeString(text); err == nil && len(b) == replyToSize {
			r.replyTo = string(b)
		}
	}
	return r
}

// appendTaken appends the messages of a batch. It leaves out those that have expired, and returns their ids.
func appendTaken(dst []Taken, of *grant, b *perdurepb.TakenBatch) (_ []Taken, expired idRanges, _ error) {
	if b.GetDelivery() == nil {
		return dst, nil, message.ErrCorrupt
	}
	c, err := newChunk(nil, nil, &perdurepb.SubscribeResponse{Delivery: b.GetDelivery(), Batch: b.GetBatch()})
	if err != nil {
		return dst, nil, err
	}
	if dst == nil {
		dst = make([]Taken, 0, c.left)
	}
	for d, ok := c.pop(); ok; d, ok = c.pop() {
		if c.lifetime == nil || !d.expired() {
			dst = append(dst, Taken{d, of})
		} else {
			expired.add(d.id)
		}
	}
	return dst, expired, nil
}
