package amqp

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// A copy names each of its queues. So a message of one byte takes 375 KiB once it has its route to 3,000 queues, and it keeps
// them while the store is full. The input memory cannot wait for that memory: unrouted messages may have filled its room already.
//
// So copies have a quota of their own. A channel reserves their memory before it builds them, unless they take less than the input memory
// has counted for their message. It waits only after it has begun to store all its earlier copies. So each reservation ends without another one.
//
// A share may hold as much as stays free, and always one message. So a full store stops neither other virtual hosts nor the workers that empty it.
// For example, the quota has 64 MiB, and 400 channels publish such messages to a full store. 87 messages have their copies, and the others wait unrouted.
type copyQuota struct {
	most   int64
	report func(more int64) // learns each change

	mu struct {
		sync.Mutex
		used   int64
		shares map[shareKey]*copyShare // those that hold something
	}
}

// shareKey names the channels that may wait for each other's copies.
type shareKey struct {
	vhost    *virtualHost
	user     string
	holds    bool // its connection has deliveries, so it may use the reserve of a full store
	confirms bool // without them, a worker can also pass a reserve that is used up; see storeWithAcks
}

type copyShare struct {
	used    int64
	waiting []*copyWait // the oldest first; at most one for each channel
}

type copyWait struct {
	by      *connection
	bytes   int64
	granted chan struct{}
}

// fits reports whether a share may hold n more bytes. The caller holds the lock.
func (q *copyQuota) fits(s *copyShare, n int64) bool {
	return s.used == 0 || s.used+n <= q.most-q.mu.used-n
}

// count changes what a share holds. The caller holds the lock.
func (q *copyQuota) count(s *copyShare, n int64) {
	s.used += n
	q.mu.used += n
	q.report(n)
}

// take reserves n bytes if that needs no wait, and reports whether it has. It takes no other lock.
func (q *copyQuota) take(key shareKey, n int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.takeLocked(key, n)
}

func (q *copyQuota) takeLocked(key shareKey, n int64) bool {
	if q.mu.shares == nil {
		q.mu.shares = map[shareKey]*copyShare{}
	}
	s := q.mu.shares[key]
	if s == nil {
		s = new(copyShare)
		q.mu.shares[key] = s
	}
	if len(s.waiting) > 0 || !q.fits(s, n) {
		return false
	}
	q.count(s, n)
	return true
}

// await reserves n bytes. It reports false if ctx has ended first, or if the connection has got its first delivery and so belongs to another share.
func (q *copyQuota) await(ctx context.Context, ch *channel, key shareKey, n int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.takeLocked(key, n) {
		return true
	}
	s, w := q.mu.shares[key], &copyWait{ch.conn, n, make(chan struct{})}
	s.waiting = append(s.waiting, w)
	q.mu.Unlock()
	ch.awaitGrant(ctx, w, key)
	q.mu.Lock()
	select {
	case <-w.granted:
		return true
	default:
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(other *copyWait) bool { return other == w })
	q.grant(s)
	return false
}

// awaitGrant is the part of await that runs without the lock of the quota.
func (ch *channel) awaitGrant(ctx context.Context, w *copyWait, key shareKey) {
	var look <-chan time.Time
	if !key.holds && ch.conn.subscriptions.Load() > 0 {
		look = time.Tick(tickEvery)
	}
	for {
		select {
		case <-w.granted:
			return
		case <-ctx.Done():
			return
		case <-look:
			if ch.shareKey().holds {
				return
			}
		}
	}
}

// change lets a reservation grow or shrink, whether that fits or not.
func (q *copyQuota) change(key shareKey, more int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.mu.shares[key]
	q.count(s, more)
	q.grant(s)
	if s.used == 0 {
		delete(q.mu.shares, key)
		for _, other := range q.mu.shares {
			q.grant(other)
		}
	}
}

// grant serves the waiting channels of a share in their order. The caller holds the lock.
func (q *copyQuota) grant(s *copyShare) {
	for len(s.waiting) > 0 && q.fits(s, s.waiting[0].bytes) {
		q.count(s, s.waiting[0].bytes)
		close(s.waiting[0].granted)
		s.waiting = s.waiting[1:]
	}
}

// copyCost is what the copies of a message count for so many queues.
func copyCost(queues int) int64 { return 256 + 128*int64(queues) }

// reservation is the memory that a publish has for its copies.
type reservation struct {
	bytes int64
	// share is nil in a transaction. Its copies wait for the client, so they are a part of the publish's cost in the input memory.
	share *shareKey
}

// shareKey returns in whose share the channel's next copies count, or nil in a transaction.
func (ch *channel) shareKey() *shareKey {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.mu.state.Transacting() {
		return nil
	}
	return &shareKey{ch.conn.vhost, ch.conn.inputMemory.party.User, ch.conn.holdsDeliveries(), ch.mu.state.Confirming()}
}

// reserveCopies reports whether a publish may build copies of so many bytes. It does not wait.
func (ch *channel) reserveCopies(p *publish, bytes int64) bool {
	r := &p.reserved
	switch {
	case bytes <= p.cost || bytes <= 2*r.bytes: // its route may have grown while it waited
		return true
	case r.share == nil || !ch.conn.gateway.copyQuota.take(*r.share, bytes-r.bytes):
		return false
	}
	ch.conn.copyBytes.Add(bytes - r.bytes)
	r.bytes = bytes
	return true
}

var errNoCopies = wire.Errorf(wire.ConnectionForced, "the connection ends, and its messages were not stored: they have waited for memory")

// awaitCopies waits until a publish may build copies of so many bytes.
func (ch *channel) awaitCopies(p *publish, bytes int64) error {
	r := &p.reserved
	if r.share == nil {
		if !ch.conn.inputMemory.grow(ch.conn.publishContext(), p.cost, bytes-r.bytes) {
			return errNoCopies
		}
		p.cost += bytes - r.bytes
	} else {
		ch.recountCopies(p, 0)
		for !ch.conn.gateway.copyQuota.await(ch.conn.publishContext(), ch, *r.share, bytes) {
			if ch.conn.publishContext().Err() != nil {
				return errNoCopies
			}
			r.share = ch.shareKey()
		}
		ch.conn.copyBytes.Add(bytes)
	}
	r.bytes = bytes
	return nil
}

// recountCopies sets what a publish holds of the quota, if it holds anything.
func (ch *channel) recountCopies(p *publish, bytes int64) {
	if r := &p.reserved; r.share != nil && r.bytes > 0 && r.bytes != bytes {
		ch.conn.gateway.copyQuota.change(*r.share, bytes-r.bytes)
		ch.conn.copyBytes.Add(bytes - r.bytes)
		r.bytes = bytes
	}
}

// repeatedBytes returns what the body and the properties take in all batches but the first. A channel encodes only about maxAhead at a time.
func (p *publish) repeatedBytes() int64 {
	return min(int64(max(len(p.copies)-1, 0))*int64(len(p.Body)+len(p.Encoded)), maxAhead)
}

// keepsCopiesFromOthers reports whether the connection holds copies while a channel of another connection may wait for them.
func (c *connection) keepsCopiesFromOthers() bool {
	if c.copyBytes.Load() == 0 {
		return false
	}
	q := &c.gateway.copyQuota
	q.mu.Lock()
	defer q.mu.Unlock()
	for key, s := range q.mu.shares {
		if key.vhost == c.vhost && key.user == c.inputMemory.party.User && slices.ContainsFunc(s.waiting, func(w *copyWait) bool { return w.by != c }) {
			return true
		}
	}
	return false
}
