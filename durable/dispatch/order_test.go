package dispatch

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// line is a random program with a durable that is ordered by key.
type line struct {
	t     *testing.T
	rng   *rand.Rand
	rec   *record
	d     *Dispatcher
	rules Rules
	most  uint32 // failed deliveries of a message
	now   int64

	keys    int
	key     map[message.ID]uint64 // 0 for messages without a key
	due     map[message.ID]int    // of messages with a time of delivery: the tick at which it came
	tick    int
	turn    map[uint64]message.ID // the last one that this leader has delivered
	reading []message.ID
	held    map[message.ID]uint64 // by subscriber
	subs    []uint64
	nextSub uint64

	settles, releases, holds []Range // proposed, not applied
}

func newLine(t *testing.T, seed uint64) *line {
	l := &line{
		t: t, rng: rand.New(rand.NewPCG(seed, 3)), rec: newRecord(), now: 1, key: make(map[message.ID]uint64),
		most: uint32(seed%3) * 2, keys: 2 + int(seed%5), due: make(map[message.ID]int),
		rules: Rules{Timeout: int64(seed%2) * TimeoutStep, Backoff: seed%4 > 1},
	}
	l.lead()
	return l
}

// lead begins with a new Dispatcher, as a new leader does.
func (l *line) lead() {
	l.d = New(Shared, l.rec)
	l.d.OrderByKey()
	l.d.Follow(l.rules)
	l.d.LimitDeliveries(l.most)
	l.d.order.room, l.d.order.mostKeys = 0, 2+l.rng.IntN(8)
	l.d.order.ahead = 1 + l.rng.Uint64N(200)
	l.reading, l.turn, l.held, l.subs = nil, make(map[uint64]message.ID), make(map[message.ID]uint64), nil
	l.settles, l.releases, l.holds = nil, nil, nil
}

// move is lead with subscribers that return and claim their messages.
func (l *line) move() {
	subs, held := l.subs, l.held
	l.lead()
	l.d.Withhold(l.rec.watermark)
	for _, sub := range subs {
		if err := l.d.Attach(sub, Credit{20, 1000}); err != nil {
			l.t.Fatal(err)
		}
		l.subs = append(l.subs, sub)
		for range l.rng.IntN(4) {
			l.learn()
			l.deliver()
		}
		for _, id := range slices.Sorted(maps.Keys(held)) {
			if held[id] == sub && l.d.Claim(sub, Held{Range{id, id}, math.MaxUint32}, l.now) == 1 {
				l.held[id], l.turn[l.key[id]] = sub, id
			}
		}
	}
	l.d.Reopen()
}

func (l *line) publish() {
	n := 1 + l.rng.IntN(20)
	l.rec.publish(n, uint32(n*10), func(int) bool { return l.rng.IntN(5) > 0 })
	for id := l.rec.top; id > l.rec.top-message.ID(n); id-- {
		l.key[id] = uint64(l.rng.IntN(l.keys))
		l.rec.hidden[id] = l.rng.IntN(20) == 0 && l.rec.contains(id)
		if l.rec.hidden[id] {
			l.due[id] = math.MaxInt
		}
	}
	l.d.Added()
}

// ask begins to read the keys of some messages.
func (l *line) ask() {
	l.reading = nil
	if !l.d.WantsKeys(lastID) {
		return
	}
	for _, r := range l.d.Unlearned(lastID, 30) {
		for id := r.First; id <= r.Last; id++ {
			l.reading = append(l.reading, id)
		}
	}
	if len(l.reading) > 0 {
		l.reading = l.reading[:1+l.rng.IntN(len(l.reading))]
	}
}

// learn ends a reading, and begins the next one. Anything may happen in between.
func (l *line) learn() {
	defer l.ask()
	if len(l.reading) == 0 {
		return
	}
	var keyed []Keyed
	for _, id := range l.reading {
		if l.key[id] == 0 || l.rng.IntN(3) == 0 && !l.rec.contains(id) { // it may have gone since they were read
			continue
		}
		keyed = append(keyed, Keyed{ID: id, Key: l.key[id], Later: l.rec.hidden[id] && l.rec.ended[id] == 0})
	}
	l.d.Learn(l.reading[len(l.reading)-1], keyed)
}

// checkTurn fails unless a message with a key may be delivered now.
func (l *line) checkTurn(id message.ID) {
	k := l.key[id]
	if turn := l.turn[k]; turn != id && l.rec.contains(turn) {
		l.t.Fatalf("%d is delivered, but %d of the same key is not finished", id, turn)
	}
	if l.turn[k] == id {
		return
	}
	l.turn[k] = id
	for _, o := range l.rec.ids {
		if o < id && l.key[o] == k && l.due[o] <= l.due[id] {
			l.t.Fatalf("%d is delivered before %d of the same key", id, o)
		}
	}
}

// deliver checks that each message with a key is the first in its line.
func (l *line) deliver() {
	out := l.d.Next(l.now, nil)
	l.failed(l.d.Overdue(nil))
	for _, o := range out {
		for _, s := range o.Spans {
			for id := s.First; id <= s.Last; id++ {
				if l.key[id] != 0 {
					l.checkTurn(id)
				}
				if !l.rec.contains(id) || l.rec.hidden[id] || l.held[id] != 0 {
					l.t.Fatalf("%d must not be delivered: pending %t, hidden %t, held by %d, failed %d of %d", id, l.rec.contains(id), l.rec.hidden[id], l.held[id], l.rec.ended[id], l.most)
				}
				l.held[id] = o.Sub
			}
		}
	}
	if want, ok := l.d.WantWatermark(); ok {
		l.rec.raise(want)
	}
}

// failed notes that deliveries have ended without success.
func (l *line) failed(runs []Range) {
	for _, r := range runs {
		for id := r.First; id <= r.Last; id++ {
			delete(l.held, id)
		}
	}
	if l.rules.Backoff {
		l.holds = append(l.holds, runs...)
	} else {
		l.releases = append(l.releases, runs...)
	}
}

// gone removes messages from the record.
func (l *line) gone(first, last message.ID) {
	l.rec.remove(first, last)
	for id := first; id <= last; id++ {
		delete(l.held, id)
	}
	l.d.Gone(first, last)
}

// bury removes failed messages, or lets them be delivered again.
func (l *line) bury() {
	for _, r := range l.d.Parked(0, 5, nil) {
		if l.rng.IntN(4) == 0 && len(l.holds) == 0 { // or it would not wait for its back-off
			l.d.Unpark(r.First, r.Last)
		} else {
			l.gone(r.First, r.Last)
		}
	}
}

func (l *line) apply() {
	for _, r := range l.settles {
		l.gone(r.First, r.Last)
	}
	for _, r := range l.releases {
		l.rec.release(r.First, r.Last)
		l.d.Released(r.First, r.Last)
	}
	for _, r := range l.holds {
		l.rec.release(r.First, r.Last)
		for id := r.First; id <= r.Last; id++ {
			l.rec.hidden[id] = l.rec.contains(id) && l.rng.IntN(3) > 0
		}
		l.d.Recorded(r.First, r.Last)
	}
	l.settles, l.releases, l.holds = nil, nil, nil
}

// ripe lets the time of hidden messages come.
func (l *line) ripe(first, last message.ID) {
	l.tick++
	for id := first; id <= last; id++ {
		if l.due[id] == math.MaxInt {
			l.due[id] = l.tick
		}
		delete(l.rec.hidden, id)
	}
	l.d.Ripe(first, last)
}

func (l *line) some() (first, last message.ID) {
	first = 1 + message.ID(l.rng.Uint64N(uint64(l.rec.top)+1))
	return first, min(l.rec.top, first+message.ID(l.rng.IntN(10)))
}

func (l *line) step() {
	switch n := l.rng.IntN(100); {
	case n < 10:
		l.publish()
	case n < 25:
		l.learn()
	case n < 30 && len(l.subs) < 4:
		l.nextSub++
		l.subs = append(l.subs, l.nextSub)
		if err := l.d.Attach(l.nextSub, Credit{20, 1000}); err != nil {
			l.t.Fatal(err)
		}
	case n < 32 && len(l.subs) > 0:
		l.failed(l.d.Detach(l.subs[0], nil))
		l.subs = l.subs[1:]
	case n < 60 && len(l.held) > 0:
		ids := slices.Sorted(maps.Keys(l.held))
		id := ids[l.rng.IntN(len(ids))]
		l.d.Grant(l.held[id], Credit{1, 10})
		switch l.rng.IntN(5) {
		case 0:
			runs, _ := l.d.Nack(l.held[id], id, id, 0, nil)
			l.failed(runs)
		case 1:
			runs, _ := l.d.Nack(l.held[id], id, id, l.now+3*DelayStep, nil)
			delete(l.held, id)
			l.releases = append(l.releases, runs...)
		default:
			runs, v := l.d.Ack(l.held[id], id, id, nil)
			if v != OK {
				l.t.Fatalf("%d is held, but cannot be acknowledged", id)
			}
			l.settles = append(l.settles, runs...)
			delete(l.held, id)
		}
	case n < 75:
		l.apply()
	case n < 76 && l.rng.IntN(2) == 0:
		l.bury()
	case n < 76:
		l.gone(l.some()) // expired, or purged
	case n < 78:
		l.ripe(l.some())
	case n < 79 && l.rng.IntN(5) == 0:
		l.lead()
	case n < 79 && l.rng.IntN(2) == 0:
		l.move()
	case n < 82:
		l.now += l.rng.Int64N(5 * DelayStep)
	default:
		l.deliver()
	}
}

// Whatever happens, a message is delivered only when it is the first in the line of its key, and
// in the end everything is delivered.
func TestOrderByKey(t *testing.T) {
	for seed := range uint64(60) {
		l := newLine(t, seed)
		for range 1500 {
			l.step()
		}
		if seed%2 == 0 {
			l.lead()
		}
		for _, sub := range l.subs {
			l.failed(l.d.Detach(sub, nil))
		}
		if err := l.d.Attach(1000, Credit{1 << 20, 1 << 30}); err != nil {
			t.Fatal(err)
		}
		for range 10_000 {
			if len(l.rec.ids) == 0 {
				break
			}
			l.learn()
			l.now += TimeoutStep / 10
			l.ripe(1, l.rec.top)
			l.bury()
			l.deliver()
			for _, id := range slices.Sorted(maps.Keys(l.held)) {
				l.settles, _ = l.d.Ack(1000, id, id, l.settles)
			}
			l.apply()
		}
		if len(l.rec.ids) > 0 {
			t.Fatalf("seed %d: %d messages were never delivered, the first is %d", seed, len(l.rec.ids), l.rec.ids[0])
		}
		l.learn()
		if o := l.d.order; o.size() > 0 || o.open.Len()+o.aside.Len()+o.later.Len()+o.ripe.Len() > 0 || l.d.Queues() {
			t.Fatalf("seed %d: the order remembers %+v", seed, o)
		}
	}
}

// size counts the entries of the maps and queues.
func (o *order) size() int { return len(o.heads) + len(o.lines) + len(o.turns) + int(o.queued) }
