package client

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/idle"
)

const (
	// MaxPoolSubscriptions bounds the subscriptions that are in one Pool at a time.
	MaxPoolSubscriptions = 1024
	// poolPatience is how long the subscriptions of a pool may be in different clusters, while their store moves.
	poolPatience = 30 * time.Second
)

// Pool is a prefetch that several subscriptions of one client share. Together they hold at most its limit of unsettled messages.
// Each of them also keeps its own prefetch. A message counts until the program settles it, or its subscription ends.
//
// The leader hands out the pool's room in turns, and only to subscriptions whose durables have messages. The client holds no
// message beyond the limit, so the rest stays for other subscribers. Receive from all subscriptions, for example with Merge: messages
// that wait in one of them use up the room of all.
//
// A Pool needs no Close. Many goroutines may use it at once.
type Pool struct {
	c     *Client
	id    uint64
	holds atomic.Int64  // deliveries of all subscriptions
	upper atomic.Int64  // the highest limit that a leader may still have
	part  atomic.Uint64 // the limit, divided among the streams

	mu struct { // taken after the lock of a subscription
		sync.Mutex
		subs    []*Subscription
		streams []poolStream // ascending by number
		numbers uint64       // that streams have got
		cluster uint64       // of the streams; 0 before the first one
		split   time.Time    // since when streams open at another cluster; zero if they do not

		limit, carried int
		version        uint64        // of the limit, the streams and carried
		known          uint64        // the highest version that a leader has confirmed
		limited        uint64        // the version in which the limit was set
		applied        chan struct{} // closed when all streams have confirmed that version; nil if they have
	}
}

// poolStream is an open stream of a subscription in a pool.
type poolStream struct {
	number uint64
	wake   *idle.Alarm
	behind bool // it may still get deliveries under an earlier limit
}

// NewPool returns a pool with a limit of this many messages, which may be 0. The option InPool puts subscriptions into it.
func (c *Client) NewPool(messages int) (*Pool, error) {
	if err := checkPoolLimit(messages); err != nil {
		return nil, err
	}
	p := &Pool{c: c, id: rand.Uint64()}
	p.mu.limit = messages
	p.upper.Store(int64(messages))
	return p, nil
}

func checkPoolLimit(messages int) error {
	if messages < 0 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a pool with a limit of %d messages: it cannot be negative", messages)
	}
	return nil
}

// InPool makes a subscription of a standard or shared durable share the limit of a pool. One leader must serve the whole pool. So
// Subscribe returns ErrInvalidArgument for a store of another cluster or storage class than the pool's other subscriptions have. If
// their stores move apart later, one side ends with that error.
func InPool(p *Pool) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.pool, c.pooled = p, true })
}

// SetLimit raises or lowers the limit. It waits, and releases messages, as [Subscription.SetPrefetch] does for one subscription.
// But the subscription of a standard durable keeps its messages, so that their order holds.
func (p *Pool) SetLimit(ctx context.Context, messages int) error {
	if err := checkPoolLimit(messages); err != nil {
		return err
	}
	p.mu.Lock()
	p.mu.limit = messages
	p.upper.Store(max(p.upper.Load(), int64(messages)))
	p.changed()
	if p.mu.limited = p.mu.version; p.mu.applied == nil {
		p.mu.applied = make(chan struct{})
	}
	for i := range p.mu.streams {
		p.mu.streams[i].behind = true
		p.mu.streams[i].wake.Wake()
	}
	applied := p.mu.applied
	p.review()
	p.mu.Unlock()
	select {
	case <-applied:
		return nil
	case <-ctx.Done():
		return clienterr.During(context.Cause(ctx), "set the limit of a pool")
	}
}

// changed begins a new version. The caller holds the lock.
func (p *Pool) changed() {
	p.mu.version++
	p.part.Store(uint64(p.mu.limit / max(1, len(p.mu.streams))))
}

// review releases the excess and ends the wait of SetLimit, if all streams have the limit. The caller holds the lock, and
// perhaps that of a subscription. So another goroutine does the work, which never waits.
func (p *Pool) review() {
	if p.mu.applied == nil || slices.ContainsFunc(p.mu.streams, func(s poolStream) bool { return s.behind }) {
		return
	}
	p.upper.Store(int64(p.mu.limit))
	applied, subs := p.mu.applied, slices.Clone(p.mu.subs)
	p.mu.applied = nil
	go func() {
		defer close(applied)
		for _, s := range subs {
			s.mu.Lock()
			s.trim()
			s.mu.Unlock()
		}
	}()
}

// poolSeat is the part of a subscription in its pool. The subscription's lock guards it. Without a pool, its methods do nothing.
type poolSeat struct {
	pool   *Pool  // nil after the end, too
	stream uint64 // the number of the present stream in the pool; 0 without one
	told   uint64 // the last version of the pool that this stream has carried
}

// joinPool applies the option InPool. The caller holds the lock.
func (s *Subscription) joinPool() error {
	p := s.cfg.pool
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.subs) >= MaxPoolSubscriptions {
		return clienterr.Refusal(ErrInvalidArgument, nil, "the pool has %d subscriptions, which is its limit; close one, or use another pool", len(p.mu.subs))
	}
	p.mu.subs = append(p.mu.subs, s)
	s.mu.seat.pool = p
	return nil
}

// leavePool frees all room that an ended subscription has used. The caller holds the lock.
func (s *Subscription) leavePool() {
	p := s.mu.seat.pool
	if p == nil {
		return
	}
	s.mu.seat.endStream(-s.mu.credit.Holds(), -s.mu.credit.Carried())
	s.mu.seat.pool = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.subs = slices.DeleteFunc(p.mu.subs, func(o *Subscription) bool { return o == s })
	if len(p.mu.subs) == 0 {
		p.mu.cluster = 0
	}
	p.mu.split = time.Time{}
}

// count notes that the subscription holds n more deliveries.
func (x *poolSeat) count(n int) {
	if x.pool != nil {
		x.pool.holds.Add(int64(n))
	}
}

// settleCarried ends a delivery of an earlier stream.
func (x *poolSeat) settleCarried() {
	x.count(-1)
	x.pool.update(0, -1)
}

// endStream ends the stream. The subscription then holds so many more deliveries, and so many more of ended streams.
func (x *poolSeat) endStream(holds, carried int) {
	x.count(holds)
	x.pool.update(x.stream, carried)
	x.stream = 0
}

// excess returns how many deliveries are beyond the limit of the pool.
func (x *poolSeat) excess() int {
	if x.pool == nil {
		return 0
	}
	return int(x.pool.holds.Load() - x.pool.upper.Load())
}

// needs reports whether so much credit of one subscription is worth a frame at once.
func (x *poolSeat) needs(credit int) bool {
	return x.pool != nil && 2*uint64(credit) >= x.pool.part.Load()
}

// checkPool refuses a stream at another leader than that of the pool. Neither leader would hand out anything.
func (s *Subscription) checkPool(l *subscribeLink) error {
	p, resumes := s.cfg.pool, s.opened() != nil
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cluster == 0 || resumes && len(p.mu.streams) == 0 {
		p.mu.cluster, p.mu.split = l.opened.ClusterId, time.Time{}
	}
	if p.mu.cluster == l.opened.ClusterId {
		return nil
	}
	e := clienterr.Refusal(ErrInvalidArgument, nil, "store %s is in another cluster or storage class than the other subscriptions of the pool; "+
		"use a pool for each", l.opened.Store)
	if resumes {
		p.mu.split = cmp.Or(p.mu.split, time.Now())
		e.Retryable = time.Since(p.mu.split) < poolPatience // the other streams may be about to follow
	}
	return e
}

// open adds a stream. The stream itself tells the leader.
func (x *poolSeat) open(l *subscribeLink) {
	p := x.pool
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cluster != l.opened.ClusterId {
		l.Cancel(&Error{Reason: "UNAVAILABLE", Retryable: true, Message: "another subscription of the pool has just reached another cluster"})
	}
	p.mu.numbers++
	p.mu.streams = append(p.mu.streams, poolStream{number: p.mu.numbers, wake: l.wake})
	p.changed()
	x.stream, x.told = p.mu.numbers, 0
}

// update removes the stream with the number ended, unless that is 0, and adds to the deliveries of ended streams. The newest
// stream tells the leader. If that one ends too, the next newest does. p may be nil.
func (p *Pool) update(ended uint64, carried int) {
	if p == nil {
		return
	}
	if ended == 0 && carried == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.streams = slices.DeleteFunc(p.mu.streams, func(s poolStream) bool { return s.number == ended })
	p.mu.carried += carried
	if p.changed(); len(p.mu.streams) > 0 {
		p.mu.streams[len(p.mu.streams)-1].wake.Wake()
	}
	p.review()
}

// news returns the state of the pool if the stream must send it now, and otherwise nil.
func (x *poolSeat) news() *perdurepb.PoolState {
	p, told := x.pool, x.told
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if told != 0 && told >= p.mu.limited && max(told, p.mu.known) == p.mu.version {
		return nil
	}
	x.told = p.mu.version
	m := &perdurepb.PoolState{Id: p.id, Stream: x.stream, Version: p.mu.version, Limit: uint64(p.mu.limit), Carried: uint64(p.mu.carried)}
	for _, s := range p.mu.streams {
		m.Streams = append(m.Streams, s.number)
	}
	return m
}

// confirmed notes that the leader of the stream has a version, unless that is 0.
func (x *poolSeat) confirmed(version uint64) {
	p := x.pool
	if p == nil || version == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.known = max(p.mu.known, version)
	if at := slices.IndexFunc(p.mu.streams, func(s poolStream) bool { return s.number == x.stream }); at >= 0 && version >= p.mu.limited {
		p.mu.streams[at].behind = false
		p.review()
	}
}
