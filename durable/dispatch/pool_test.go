package dispatch

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// modelPool is a pool as the model sees it. A stream has the number of its subscriber.
type modelPool struct {
	all   Pools
	state PoolState
	open  int
	out   map[uint64]int64 // by named stream
}

func (p *modelPool) hasRoom() bool {
	if p == nil {
		return true
	}
	n := int64(p.state.Carried)
	for _, out := range p.out {
		n += out
	}
	return n < int64(p.state.Limit)
}

// steer changes a limit, asks for a message, or puts a subscriber into the pool.
func (m *model) steer() {
	sub := m.anySub()
	s := m.subs[sub]
	switch op := m.rng.IntN(4); {
	case s == nil:
	case op == 0:
		n := m.rng.Int64N(30) - 20
		m.d.Shift(sub, n)
		s.messages += n
	case op == 1:
		s.asks = m.rng.IntN(4) > 0
		m.d.Ask(sub, s.asks)
	default:
		if m.pool == nil {
			m.pool = &modelPool{out: map[uint64]int64{}}
		}
		p := m.pool
		maps.DeleteFunc(p.out, func(stream uint64, _ int64) bool { return m.subs[stream] == nil })
		if s.seat == nil {
			p.out[sub] = 0
		}
		p.state = PoolState{Version: p.state.Version + 1, Limit: m.rng.Uint64N(40), Carried: m.rng.Uint64N(3), Streams: slices.Sorted(maps.Keys(p.out))}
		if s.seat != nil {
			s.seat.Report(p.state)
			return
		}
		s.pool, s.seat = p, p.all.Join(PoolKey{}, sub, p.state)
		p.open++
		m.d.Share(sub, s.seat, func() { m.woken = true })
	}
}

// pooled is a leader with several durables. Each has one subscriber, and these share a limit.
type pooled struct {
	t     *testing.T
	all   Pools
	state PoolState
	src   []*stretch
	ds    []*Dispatcher
	seats []*Seat
	ready []int
	holds []int // by the program
	got   []int
}

func newPooled(t *testing.T, durables int, limit uint64) *pooled {
	p := &pooled{t: t, state: PoolState{Version: 1, Limit: limit}, holds: make([]int, durables), got: make([]int, durables)}
	for i := range durables {
		p.state.Streams = append(p.state.Streams, uint64(i))
	}
	for i := range durables {
		src := &stretch{low: 1, batch: 1, bytes: 10}
		d, seat := New(Shared, src), p.all.Join(PoolKey{}, uint64(i), p.state)
		if err := d.Attach(1, Credit{100, 1 << 40}); err != nil {
			t.Fatal(err)
		}
		d.Share(1, seat, func() { p.ready = append(p.ready, i) })
		p.src, p.ds, p.seats = append(p.src, src), append(p.ds, d), append(p.seats, seat)
	}
	return p
}

func (p *pooled) publish(i, n int) {
	for range n {
		p.src[i].publish(p.ds[i])
	}
	p.ready = append(p.ready, i)
	p.run()
}

func (p *pooled) settle(i int) {
	p.holds[i]--
	p.ready = append(p.ready, i) // before the pool wakes another one
	p.ds[i].Grant(1, Credit{Messages: 1})
	p.run()
}

func (p *pooled) report(change func(*PoolState)) {
	p.state.Version++
	change(&p.state)
	p.seats[0].Report(p.state)
	p.run()
}

// run serves the durables that are ready, and no others.
func (p *pooled) run() {
	for ; len(p.ready) > 0; p.ready = p.ready[1:] {
		i := p.ready[0]
		for _, d := range p.ds[i].Next(1, nil) {
			p.holds[i] += int(d.Messages)
			p.got[i] += int(d.Messages)
		}
		p.ds[i].EndTurns()
	}
}

func (p *pooled) wantHolds(want ...int) {
	p.t.Helper()
	if !slices.Equal(p.holds, want) {
		p.t.Fatalf("the subscribers hold %v, want %v", p.holds, want)
	}
}

func TestPoolNeitherPassesNorStrandsItsLimit(t *testing.T) {
	for seed := range uint64(50) {
		rng, p := rand.New(rand.NewPCG(seed, 5)), newPooled(t, 4, 3)
		for step := range 300 {
			before := 0
			for _, n := range p.got {
				before += n
			}
			switch i, op := rng.IntN(4), rng.IntN(10); {
			case op == 0:
				p.report(func(s *PoolState) { s.Limit = rng.Uint64N(12) })
			case op < 3:
				p.publish(i, 1+rng.IntN(3))
			case p.holds[i] > 0:
				p.settle(i)
			}
			holds, got, waiting := 0, 0, 0
			for i := range p.holds {
				holds, got, waiting = holds+p.holds[i], got+p.got[i], waiting+int(p.src[i].high)-p.got[i]
			}
			if limit := int(p.state.Limit); got > before && holds > limit || waiting > 0 && holds < limit {
				t.Fatalf("seed %d, step %d: they hold %v of %d, and %d messages wait", seed, step, p.holds, limit, waiting)
			}
		}
	}
}

func TestPoolServesDurablesInTurn(t *testing.T) {
	p := newPooled(t, 3, 1)
	p.publish(0, 100)
	p.publish(2, 100)
	for range 99 {
		p.settle(slices.Index(p.holds, 1))
	}
	if p.got[0] > 51 || p.got[2] < 49 {
		t.Errorf("the durables have delivered %v", p.got)
	}
	for i := range p.holds {
		if p.holds[i] > 0 {
			p.report(func(s *PoolState) { s.Limit = 0 })
			p.settle(i)
		}
	}
	p.report(func(s *PoolState) { s.Limit = 20 })
	p.wantHolds(10, 0, 10)
}

func TestPoolCountsStreamsThatItCannotSee(t *testing.T) {
	p := newPooled(t, 2, 3)
	p.publish(1, 2)
	p.ds[1].Detach(1, nil)
	p.seats[1].Leave()
	p.publish(0, 10)
	p.wantHolds(1, 2) // the client does not know yet that the stream has ended

	p.report(func(s *PoolState) { s.Streams, s.Carried = []uint64{0}, 1 })
	p.wantHolds(2, 2) // one had not reached the program

	p.seats[0].Report(PoolState{Version: 1, Limit: 9, Streams: []uint64{0}})
	p.report(func(s *PoolState) { s.Streams, s.Carried = []uint64{0, 7}, 0 })
	p.wantHolds(2, 2) // another leader may serve stream 7

	late := p.all.Join(PoolKey{}, 7, p.state)
	p.run()
	p.wantHolds(3, 2)

	other := p.all.Join(PoolKey{User: "eve"}, 0, PoolState{Version: 99, Limit: 99, Streams: []uint64{0}})
	p.run()
	p.wantHolds(3, 2)

	for _, s := range []*Seat{late, other, p.seats[0]} {
		s.Leave()
	}
	if n := p.all.Len(); n != 0 {
		t.Errorf("%d pools have no stream", n)
	}
}

// A leader resets its pools when it ends all streams. One of these may leave after its client has come back.
func TestLateStreamLeavesTheNextPoolAlone(t *testing.T) {
	var all Pools
	late := all.Join(PoolKey{}, 1, PoolState{Version: 1, Limit: 5, Streams: []uint64{1}})
	all = Pools{}
	first := all.Join(PoolKey{}, 2, PoolState{Version: 2, Limit: 5, Streams: []uint64{1, 2}})
	late.Leave()
	second := all.Join(PoolKey{}, 3, PoolState{Version: 4, Limit: 5, Streams: []uint64{2, 3}})
	if first.room() != 5 || second.room() != 5 {
		t.Errorf("the streams have room for %d and %d messages, want 5", first.room(), second.room())
	}
}

// Both subscribers hold a message, so neither can have the suspect. They must not wake the Dispatcher for ever with the room of their pool.
func TestSeatsDoNotPassUnusedRoomForEver(t *testing.T) {
	rec, woken := newRecord(), false
	rec.publish(3, 30, nil)
	rec.raise(3)
	d := New(Shared, rec)
	d.Follow(Rules{Patience: 1e9})
	d.LimitDeliveries(5)
	var all Pools
	var seat *Seat
	state := PoolState{Version: 1, Limit: 2, Streams: []uint64{1, 2}}
	for sub := uint64(1); sub <= 3; sub++ {
		if err := d.Attach(sub, Credit{Messages: 1, Bytes: 100}); err != nil {
			t.Fatal(err)
		}
		if sub < 3 {
			seat = all.Join(PoolKey{}, sub, state)
			d.Share(sub, seat, func() { woken = true })
		}
	}
	if got := d.Next(1, nil); len(got) != 3 {
		t.Fatalf("%+v", got)
	}
	d.Suspect(3)
	d.trials.accuse(3, 3) // its second loss
	d.Shift(1, 1)
	d.Shift(2, 1)
	d.Next(1, nil)
	state.Version, state.Limit = 2, 3
	seat.Report(state)
	for turns := 0; woken; turns++ {
		if woken = false; turns == 100 || len(d.Next(1, nil)) > 0 {
			t.Fatalf("turn %d", turns)
		}
		d.EndTurns()
	}
	d.Ack(2, 2, 2, nil)
	if got := d.Next(1, nil); len(got) != 1 || got[0].Sub != 2 {
		t.Fatalf("the idle subscriber gets %+v", got)
	}
}
