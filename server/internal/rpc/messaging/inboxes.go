package messaging

import (
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/meter"
)

const (
	// inboxReplies and inboxBytes bound the unconfirmed replies of an inbox. The bytes fill two windows
	// of its stream, and an empty inbox takes a reply of any size. allInboxBytes bounds those of a server.
	// Beyond these limits, the replier must send its reply again.
	inboxReplies  = 1024
	inboxBytes    = 2 * streaming.StreamWindow
	allInboxBytes = 16 * inboxBytes
	// leastInboxBytes is the part of allInboxBytes that replies of any size may use in a small memory.
	leastInboxBytes = 4 * inboxBytes
	// replyCost is about what a reply takes in memory beside its message.
	replyCost = 256
	// mostAbsent bounds the ended inboxes that a server remembers. It forgets the oldest first, and
	// their repliers may then give up early.
	mostAbsent = 8192
)

// inboxKey names an inbox. It has the store, because the permission to reply covers only one store.
type inboxKey struct {
	store   uint64
	address [perdurepb.InboxAddressSize]byte
}

// inbox is the stream on which one requester receives replies.
type inbox struct {
	key  inboxKey
	out  *streaming.Outbox[*perdurepb.Reply]
	sent atomic.Int64 // unconfirmed replies that have left out

	// Guarded by inboxes.mu.
	unconfirmed []routed
	bytes       int
}

// routed is a reply whose replier waits for the outcome.
type routed struct {
	replier *streaming.Outbox[*perdurepb.ReplyOutcome]
	ticket  uint64
	bytes   int
}

// inboxes passes replies to requesters, and confirmations back. Nothing of it is replicated: after a
// change of leader, requesters open their inboxes again, and repliers send again. The zero value is empty.
type inboxes struct {
	divisor int // of allInboxBytes, in a small memory; 0 means 1

	mu struct {
		sync.Mutex
		open   map[inboxKey]*inbox
		bytes  int
		absent map[inboxKey]time.Time // until when the requester may return
		ended  []inboxKey             // the keys of absent, the oldest first
	}
}

// add opens an inbox. It ends an earlier stream of the same requester.
func (x *inboxes) add(in *inbox) {
	x.mu.Lock()
	if x.mu.open == nil {
		x.mu.open, x.mu.absent = map[inboxKey]*inbox{}, map[inboxKey]time.Time{}
	}
	earlier := x.mu.open[in.key]
	x.mu.open[in.key] = in
	x.mu.Unlock()
	if earlier != nil {
		earlier.out.End(fault.Newf(perdurepb.Reason_REASON_FORCE_CLOSED, "a newer stream has opened the inbox"))
	}
}

// remove closes an inbox. Repliers wait for the requester's return until the given time.
// The zero time says that it will never return.
func (x *inboxes) remove(in *inbox, until time.Time) {
	x.mu.Lock()
	if x.mu.open[in.key] == in {
		delete(x.mu.open, in.key)
		if _, known := x.mu.absent[in.key]; !known {
			x.mu.ended = append(x.mu.ended, in.key)
		}
		x.mu.absent[in.key] = until
		if len(x.mu.ended) > mostAbsent {
			delete(x.mu.absent, x.mu.ended[0])
			x.mu.ended = x.mu.ended[1:]
		}
	}
	lost := x.take(in, len(in.unconfirmed))
	x.mu.Unlock()
	for _, r := range lost {
		r.replier.Put(&perdurepb.ReplyOutcome{Ticket: r.ticket, Again: true})
	}
}

// take removes the n oldest unconfirmed replies. The lock is held.
func (x *inboxes) take(in *inbox, n int) []routed {
	taken := in.unconfirmed[:n]
	in.unconfirmed = in.unconfirmed[n:]
	for _, r := range taken {
		in.bytes -= r.bytes
		x.mu.bytes -= r.bytes
	}
	return taken
}

// confirm tells the repliers that the requester has the next n replies.
func (x *inboxes) confirm(in *inbox, n uint64) error {
	if n > inboxReplies || in.sent.Add(-int64(n)) < 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the client confirms %d replies, which is more than the server has sent", n)
	}
	x.mu.Lock()
	taken := x.take(in, min(int(n), len(in.unconfirmed))) // remove may have taken them
	x.mu.Unlock()
	for _, r := range taken {
		r.replier.Put(&perdurepb.ReplyOutcome{Ticket: r.ticket, Received: true})
	}
	return nil
}

// fits reports whether the server has room for a reply. Small replies never wait for large ones in a small memory. The lock is held.
func (x *inboxes) fits(bytes int) bool {
	most := allInboxBytes
	if bytes > meter.FreeBytes {
		most = max(most/max(1, x.divisor), leastInboxBytes, bytes)
	}
	return x.mu.bytes+bytes <= most
}

// route passes a reply to an inbox and returns nil, or returns the outcome if it cannot. early says
// that the requester may not have found this leader yet.
func (x *inboxes) route(key inboxKey, reply *perdurepb.Reply, r routed, early bool) *perdurepb.ReplyOutcome {
	r.bytes = len(reply.GetBatch()) + replyCost
	x.mu.Lock()
	defer x.mu.Unlock()
	in := x.mu.open[key]
	if in == nil {
		until, known := x.mu.absent[key]
		closed := known && until.IsZero()
		return &perdurepb.ReplyOutcome{Ticket: r.ticket, Again: !closed && (early || time.Now().Before(until))}
	}
	if len(in.unconfirmed) == inboxReplies || in.bytes > 0 && in.bytes+r.bytes > inboxBytes || !x.fits(r.bytes) {
		return &perdurepb.ReplyOutcome{Ticket: r.ticket, Again: true}
	}
	in.unconfirmed = append(in.unconfirmed, r)
	in.bytes += r.bytes
	x.mu.bytes += r.bytes
	in.out.Put(reply) // under the lock, to keep the order of unconfirmed; an outbox takes no other lock
	return nil
}
