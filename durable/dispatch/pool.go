package dispatch

import "slices"

// Subscribers of one client may share a limit, also across durables. Each stream has a seat in their pool. A message counts from
// its delivery until the client returns its credit. So it still counts when its time has passed, or when the record has lost it.
//
// Only the client knows what its program still has from streams that have ended. So it reports the state of the pool, and the
// leader adds what it has handed to the streams that this state names. It keeps counting a stream that has ended until a later
// state leaves that stream out. If it does not know a named stream, another leader may serve it, and the pool gets nothing.
//
// No credit is set aside for a subscriber without messages. A seat joins the line of its pool when its Dispatcher has a message for
// it, and the pool is full. Room that becomes free goes to the line, in equal parts and in order, for one call of Next.

// MaxPoolStreams bounds the streams that the state of a pool names.
const MaxPoolStreams = 1024

// PoolKey names a pool. Users cannot reach each other's pools, even if they know the id.
type PoolKey struct {
	User string
	ID   uint64
}

// PoolState is what a client says of its pool.
type PoolState struct {
	Version uint64   // the highest one counts
	Limit   uint64   // of messages
	Carried uint64   // messages that the program has from streams that are not named
	Streams []uint64 // that are open, ascending
}

// Pools has the pools of one leader. A pool exists only while it has an open stream. The zero value is ready.
type Pools struct {
	byKey map[PoolKey]*pool // never ranged over
}

type pool struct {
	of       *Pools
	key      PoolKey
	state    PoolState
	open     int     // seats that have not left, named or not
	seats    []*Seat // that the state names
	line     []*Seat // that wait for room. It is empty unless all room is used or allotted
	out      int64   // the sum over seats
	allotted int64   // the same
	uses     uint64  // counts the hand-outs, from 1 on
}

// Seat is the place of one stream in a pool.
type Seat struct {
	pool   *pool
	stream uint64
	out    int64  // messages whose credit the client has not returned
	allot  int64  // room that is kept for the next call of Next
	passed uint64 // the pool's uses when it last left room unused
	active bool   // the state names it, and it has not left
	waits  bool   // in the line

	d    *Dispatcher // nil unless its subscriber is attached
	slot int32
	wake func()
}

// Join gives a seat to a stream, and reports a state as Report does. The caller must call Leave.
func (all *Pools) Join(key PoolKey, stream uint64, state PoolState) *Seat {
	p := all.byKey[key]
	if p == nil {
		if all.byKey == nil {
			all.byKey = map[PoolKey]*pool{}
		}
		p = &pool{of: all, key: key, state: state, uses: 1}
		all.byKey[key] = p
	}
	p.open++
	p.take(state)
	s := &Seat{pool: p, stream: stream}
	if p.names(stream) && !slices.ContainsFunc(p.seats, func(o *Seat) bool { return o.stream == stream }) {
		s.active, p.seats = true, append(p.seats, s)
	}
	p.call()
	return s
}

// Len returns how many pools there are.
func (all *Pools) Len() int { return len(all.byKey) }

// Report takes a state of the seat's pool, unless the pool has a later one.
func (s *Seat) Report(state PoolState) {
	s.pool.take(state)
	s.pool.call()
}

// Leave notes that the stream has ended. Its messages count until the client reports a state without it.
func (s *Seat) Leave() {
	p := s.pool
	s.retire()
	if p.open--; p.open == 0 && p.of.byKey[p.key] == p { // the caller may have reset the pools since
		delete(p.of.byKey, p.key)
	}
	p.call()
}

// take replaces the state by a later one, and forgets the streams that this one leaves out.
func (p *pool) take(state PoolState) {
	if state.Version <= p.state.Version {
		return
	}
	p.state = state
	p.seats = slices.DeleteFunc(p.seats, func(s *Seat) bool {
		if p.names(s.stream) {
			return false
		}
		s.retire()
		p.out, s.out = p.out-s.out, 0
		return true
	})
}

func (p *pool) names(stream uint64) bool {
	_, ok := slices.BinarySearch(p.state.Streams, stream)
	return ok
}

// left returns how many more messages the pool may get. It is below 0 if the pool has too many.
func (p *pool) left() int64 {
	if len(p.seats) < len(p.state.Streams) {
		return 0
	}
	return int64(min(p.state.Limit, maxMessages)) - int64(min(p.state.Carried, maxMessages)) - p.out
}

// call allots the free room to the seats in the line, and wakes their Dispatchers.
func (p *pool) call() {
	for free := p.left() - p.allotted; free > 0 && len(p.line) > 0; {
		s, waiting := p.line[0], int64(len(p.line))
		p.line[0], p.line, s.waits = nil, p.line[1:], false
		if s.d == nil {
			continue
		}
		part := (free + waiting - 1) / waiting
		if s.passed == p.uses { // two seats that cannot use the room, as during a trial, would pass it to each other for ever
			part = 0
		}
		s.allot, p.allotted, free = s.allot+part, p.allotted+part, free-part
		s.d.called = append(s.d.called, s)
		s.wake()
	}
}

// room returns how many messages the pool allows the seat now.
func (s *Seat) room() int64 {
	if !s.active {
		return 0
	}
	left := s.pool.left()
	return max(0, min(left, s.allot+max(0, left-s.pool.allotted)))
}

// use counts n messages that were handed out. A subscriber that has asked for one may get it from a seat that is not active.
func (s *Seat) use(n int64) {
	if s.active {
		s.out, s.pool.out, s.pool.uses = s.out+n, s.pool.out+n, s.pool.uses+1
		s.waive(min(n, s.allot))
	}
}

// refund counts n messages no longer.
func (s *Seat) refund(n int64) {
	n = min(n, s.out)
	s.out, s.pool.out = s.out-n, s.pool.out-n
	s.pool.call()
}

// waive ends the allotment of n messages.
func (s *Seat) waive(n int64) { s.allot, s.pool.allotted = s.allot-n, s.pool.allotted-n }

// retire makes sure that the seat gets nothing more.
func (s *Seat) retire() {
	if s.waive(s.allot); s.waits {
		s.pool.line = slices.DeleteFunc(s.pool.line, func(o *Seat) bool { return o == s })
	}
	s.active, s.waits = false, false
}

// Share makes an attached subscriber use a seat. The pool calls wake when it has room for a subscriber that waits. wake must not
// call a Dispatcher. The caller then calls Next, if the durable may hand out messages, and EndTurns in any case.
func (d *Dispatcher) Share(sub uint64, seat *Seat, wake func()) {
	if slot, ok := d.slots[sub]; ok {
		d.subs[slot].seat = seat
		seat.d, seat.slot, seat.wake = d, slot, wake
	}
}

// lacksRoom reports whether its pool keeps a subscriber from getting a message that is there. If so, its seat joins the line.
func (s *subscriber) lacksRoom() bool {
	x := s.seat
	if x == nil || s.asks || x.room() > 0 {
		return false
	}
	if x.active && !x.waits {
		x.waits, x.pool.line = true, append(x.pool.line, x)
	}
	return true
}

// beginTurns lets those subscribers have messages again that their pools have called.
func (d *Dispatcher) beginTurns() {
	for _, x := range d.called {
		if x.d == d && !x.waits {
			d.subs[x.slot].lined = false
			d.rank(x.slot)
		}
	}
}

// EndTurns passes the room that Next has not used to the next seats in line.
func (d *Dispatcher) EndTurns() {
	if len(d.called) == 0 {
		return
	}
	d.beginTurns() // for a durable that hands out nothing now
	called := d.called
	d.called = nil
	for _, x := range called {
		if x.allot > 0 {
			x.passed = x.pool.uses
		}
		x.waive(x.allot)
	}
	for _, x := range called {
		x.pool.call()
	}
}
