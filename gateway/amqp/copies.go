package amqp

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// A copy names each of its queues. So a message of one byte takes 375 KiB once it has its route to 3,000 queues, and it keeps
// them while the store is full. The admission cannot wait for that memory: unrouted messages may have filled its room already.
//
// So copies have a room of their own. A lane reserves their memory before it builds them, unless they take less than the admission
// has counted for their message. It waits only after it has begun to store all its earlier copies. So each reservation ends without another one.
//
// A share may hold as much as stays free, and always one message. So a full store stops neither other virtual hosts nor the workers that empty it.
// For example, the room has 64 MiB, and 400 channels publish such messages to a full store. 87 messages have their copies, and the others wait unrouted.
type copyRoom struct {
	most   int64
	report func(more int64) // learns each change

	mu struct {
		sync.Mutex
		used   int64
		shares map[copyParty]*copyShare // those that hold something
	}
}

// copyParty names the lanes that may wait for each other's copies.
type copyParty struct {
	vhost    *virtualHost
	user     string
	holds    bool // deliveries, whose acknowledgements may wait behind its publishes
	confirms bool // without them, a worker can publish to a full store; see outbox
}

type copyShare struct {
	used    int64
	waiting []*copyWait // the oldest first; at most one for each lane
}

type copyWait struct {
	by      *connection
	bytes   int64
	granted chan struct{}
}

// fits reports whether a share may hold n more bytes. The caller holds the lock.
func (r *copyRoom) fits(s *copyShare, n int64) bool {
	return s.used == 0 || s.used+n <= r.most-r.mu.used-n
}

// count changes what a share holds. The caller holds the lock.
func (r *copyRoom) count(s *copyShare, n int64) {
	s.used += n
	r.mu.used += n
	r.report(n)
}

// take reserves n bytes if that needs no wait, and reports whether it has. It takes no other lock.
func (r *copyRoom) take(p copyParty, n int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.takeLocked(p, n)
}

func (r *copyRoom) takeLocked(p copyParty, n int64) bool {
	if r.mu.shares == nil {
		r.mu.shares = map[copyParty]*copyShare{}
	}
	s := r.mu.shares[p]
	if s == nil {
		s = new(copyShare)
		r.mu.shares[p] = s
	}
	if len(s.waiting) > 0 || !r.fits(s, n) {
		return false
	}
	r.count(s, n)
	return true
}

// await reserves n bytes. It reports false if ctx has ended first, or if the lane has got its first delivery and so belongs to another share.
func (r *copyRoom) await(ctx context.Context, l *lane, p copyParty, n int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.takeLocked(p, n) {
		return true
	}
	s, w := r.mu.shares[p], &copyWait{l.c, n, make(chan struct{})}
	s.waiting = append(s.waiting, w)
	r.mu.Unlock()
	l.awaitGrant(ctx, w, p)
	r.mu.Lock()
	select {
	case <-w.granted:
		return true
	default:
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(other *copyWait) bool { return other == w })
	r.grant(s)
	return false
}

// awaitGrant is the part of await that runs without the lock of the room.
func (l *lane) awaitGrant(ctx context.Context, w *copyWait, p copyParty) {
	var look <-chan time.Time
	l.mu.Lock()
	if !p.holds && len(l.mu.consumers) > 0 {
		look = time.Tick(tickEvery)
	}
	l.mu.Unlock()
	for {
		select {
		case <-w.granted:
			return
		case <-ctx.Done():
			return
		case <-look:
			if l.party().holds {
				return
			}
		}
	}
}

// change lets a reservation grow or shrink, whether that fits or not.
func (r *copyRoom) change(p copyParty, more int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.shares[p]
	r.count(s, more)
	r.grant(s)
	if s.used == 0 {
		delete(r.mu.shares, p)
		for _, other := range r.mu.shares {
			r.grant(other)
		}
	}
}

// grant serves the waiting lanes of a share in their order. The caller holds the lock.
func (r *copyRoom) grant(s *copyShare) {
	for len(s.waiting) > 0 && r.fits(s, s.waiting[0].bytes) {
		r.count(s, s.waiting[0].bytes)
		close(s.waiting[0].granted)
		s.waiting = s.waiting[1:]
	}
}

// copyCost is what the copies of a message count for so many queues.
func copyCost(queues int) int64 { return 256 + 128*int64(queues) }

// reservation is the memory that a publish has for its copies.
type reservation struct {
	bytes int64
	// party is nil in a transaction. Its copies wait for the client, so they are a part of the publish's cost in the admission.
	party *copyParty
}

// party returns in whose share the lane's next copies count, or nil in a transaction.
func (l *lane) party() *copyParty {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.core.Transacting() {
		return nil
	}
	return &copyParty{l.c.vhost, l.c.admission.party.User, l.mu.core.Unsettled() > 0, l.mu.core.Confirming()}
}

// reserveCopies reports whether a publish may build copies of so many bytes. It does not wait.
func (l *lane) reserveCopies(p *publish, bytes int64) bool {
	r := &p.reserved
	switch {
	case bytes <= p.cost || bytes <= 2*r.bytes: // its route may have grown while it waited
		return true
	case r.party == nil || !l.c.door.copies.take(*r.party, bytes-r.bytes):
		return false
	}
	l.c.copyBytes.Add(bytes - r.bytes)
	r.bytes = bytes
	return true
}

var errNoCopies = wire.Errorf(wire.ConnectionForced, "the connection ends, and its messages were not stored: they have waited for memory")

// awaitCopies waits until a publish may build copies of so many bytes.
func (l *lane) awaitCopies(p *publish, bytes int64) error {
	r := &p.reserved
	if r.party == nil {
		if !l.c.admission.grow(l.c.publishing(), bytes-r.bytes) {
			return errNoCopies
		}
		p.cost += bytes - r.bytes
	} else {
		l.recountCopies(p, 0)
		for !l.c.door.copies.await(l.c.publishing(), l, *r.party, bytes) {
			if l.c.publishing().Err() != nil {
				return errNoCopies
			}
			r.party = l.party()
		}
		l.c.copyBytes.Add(bytes)
	}
	r.bytes = bytes
	return nil
}

// recountCopies sets what a publish holds of the room, if it holds anything.
func (l *lane) recountCopies(p *publish, bytes int64) {
	if r := &p.reserved; r.party != nil && r.bytes > 0 && r.bytes != bytes {
		l.c.door.copies.change(*r.party, bytes-r.bytes)
		l.c.copyBytes.Add(bytes - r.bytes)
		r.bytes = bytes
	}
}

// repeatedBytes returns what the body and the properties take in all batches but the first. A lane encodes only about maxAhead at a time.
func (p *publish) repeatedBytes() int64 {
	return min(int64(max(len(p.copies)-1, 0))*int64(len(p.Body)+len(p.Encoded)), maxAhead)
}

// keepsCopiesFromOthers reports whether the connection holds copies while a lane of another connection may wait for them.
func (c *connection) keepsCopiesFromOthers() bool {
	if c.copyBytes.Load() == 0 {
		return false
	}
	r := &c.door.copies
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, s := range r.mu.shares {
		if p.vhost == c.vhost && p.user == c.admission.party.User && slices.ContainsFunc(s.waiting, func(w *copyWait) bool { return w.by != c }) {
			return true
		}
	}
	return false
}
