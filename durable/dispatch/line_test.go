package dispatch

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// backlog is a Source with many messages, and a subscriber of its Dispatcher.
type backlog struct {
	t              *testing.T
	d              *Dispatcher
	top, watermark message.ID
	pending, due   durable.Set
	key            func(message.ID) uint64
	failed         durable.Set

	read, looked int // messages of which the key was read; runs that NextDue has looked at
}

// newBacklog has n messages. With key, they are ordered.
func newBacklog(t *testing.T, n message.ID, key func(message.ID) uint64) *backlog {
	b := &backlog{t: t, top: n, watermark: n, key: key}
	b.pending.Add(1, n)
	b.due.Add(1, n)
	if b.d = New(Shared, b); key != nil {
		b.d.OrderByKey()
	}
	if err := b.d.Attach(1, Credit{Messages: 1000, Bytes: 1 << 50}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *backlog) NextRun(from message.ID) (message.ID, uint64, bool) { return b.pending.NextRun(from) }

func (b *backlog) NextDue(from, until message.ID) (message.ID, uint64, bool) {
	for r := range runsOf(b.pending.NextRun, from, until) {
		b.looked++
		if id, n, ok := b.due.NextRun(r.First); ok && id <= r.Last {
			return id, n, true
		}
		from = r.Last + 1
	}
	return from, 0, false
}

func (b *backlog) Batch(message.ID) (Batch, bool)      { return Batch{First: 1, Count: uint32(b.top)}, true }
func (b *backlog) Counted(message.ID, message.ID) bool { return false }
func (b *backlog) Watermark() message.ID               { return b.watermark }
func (b *backlog) Limit() message.ID                   { return b.watermark }

func (b *backlog) Failed(message.ID, message.ID, uint32) (message.ID, bool) { return 0, false }

// run reads keys and hands out messages until nothing happens any more.
func (b *backlog) run(handle func(message.ID)) {
	for busy := true; busy; {
		var ids []message.ID
		for _, o := range b.d.Next(1, nil) {
			for _, s := range o.Spans {
				for id := s.First; id <= s.Last; id++ {
					ids = append(ids, id)
				}
			}
		}
		busy = b.learn() || len(ids) > 0
		for _, id := range ids {
			handle(id)
		}
		b.d.Grant(1, Credit{Messages: uint64(len(ids))})
	}
}

func (b *backlog) learn() bool {
	if !b.d.WantsKeys(lastID) {
		return false
	}
	var keyed []Keyed
	for _, r := range b.d.Unlearned(lastID, 8192) {
		for id := r.First; id <= r.Last; id++ {
			keyed = append(keyed, Keyed{ID: id, Key: b.key(id), Later: !b.due.Contains(id) && !b.failed.Contains(id)})
		}
	}
	if b.read += len(keyed); len(keyed) > 0 {
		b.d.Learn(keyed[len(keyed)-1].ID, keyed)
	}
	return true
}

func (b *backlog) ack(id message.ID) {
	b.d.Ack(1, id, id, nil)
	b.remove(id, id)
}

func (b *backlog) remove(first, last message.ID) {
	b.pending.Delete(first, last)
	b.due.Delete(first, last)
	b.d.Gone(first, last)
}

func (b *backlog) backOff(id message.ID) {
	b.d.Nack(1, id, id, Hold, nil)
	b.due.Delete(id, id)
	b.failed.Add(id, id)
	b.d.Recorded(id, id)
}

func (b *backlog) ripen(first, last message.ID) {
	for r := range runsOf(b.pending.NextRun, first, last) {
		b.due.Add(r.First, r.Last)
	}
	b.d.Ripe(first, last)
}

// inOrder acknowledges messages, and fails if one comes after a later one of its key.
func (b *backlog) inOrder() func(message.ID) {
	last := map[uint64]message.ID{}
	return func(id message.ID) {
		if k := b.key(id); last[k] >= id {
			b.t.Fatalf("%d comes after %d", id, last[k])
		}
		last[b.key(id)] = id
		b.ack(id)
	}
}

// More messages cannot be delivered than the order reads ahead. Those behind them still arrive, and the
// order does not keep an entry for each message that waits.
func TestOneKeyNeverStopsTheOthers(t *testing.T) {
	const stuck, others = 40_000, 100
	hold := func(*backlog, message.ID) {}
	park := func(b *backlog, id message.ID) { b.d.Reject(1, id, id, nil) }
	nack := func(b *backlog, id message.ID) { b.d.Nack(1, id, id, 1e15, nil) }
	for _, c := range []struct {
		name  string
		keys  uint64
		block func(*backlog, message.ID) // nil: the messages have a time of delivery
		size  int
	}{
		{"held", 1, hold, maxQueue + 2},
		{"back-off", 1, (*backlog).backOff, maxQueue + 2},
		{"delayed by a nack", 1, nack, maxQueue + 2},
		{"parked", 1, park, maxQueue + 2},
		{"each key in back-off", stuck, (*backlog).backOff, 2 * stuck},
		{"each key parked", stuck, park, 2 * stuck},
		{"times of delivery, one key", 1, nil, 0},
		{"times of delivery, many keys", stuck, nil, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBacklog(t, stuck+others, func(id message.ID) uint64 {
				if id > stuck {
					return uint64(id)
				}
				return uint64(id) % c.keys
			})
			b.d.order.ahead = stuck / 4
			if c.block == nil {
				b.due.Delete(1, stuck)
			}
			var blocked []message.ID
			b.run(func(id message.ID) {
				if id > stuck {
					b.ack(id)
					return
				}
				c.block(b, id)
				blocked = append(blocked, id)
			})
			if n := b.pending.Len(); n != stuck {
				t.Fatalf("%d messages of other keys are held up", n-stuck)
			}
			if n := b.d.order.size(); n > c.size {
				t.Errorf("the order has %d entries, want at most %d", n, c.size)
			}
			for _, id := range blocked {
				b.ack(id)
			}
			b.ripen(1, stuck)
			b.run(b.inOrder())
			if b.pending.Len() > 0 || b.d.order.size() > 0 || b.read > 4*stuck {
				t.Errorf("in the end: %v, %d entries, %d keys were read", &b.pending, b.d.order.size(), b.read)
			}
		})
	}
}

// Many long lines share the room for queues, and the readings that fill them again.
func TestLongLinesAreReadTogether(t *testing.T) {
	const n, keys = 50_000, 200
	b := newBacklog(t, n, func(id message.ID) uint64 { return uint64(id) * 0x9e3779b97f4a7c15 >> 32 % keys })
	b.d.order.room = 64 * keys
	var first []message.ID
	b.run(func(id message.ID) { first = append(first, id) })
	if q := b.d.order.queued; len(first) != keys || q > 64*keys {
		t.Fatalf("%d keys are served, and %d ids are in queues", len(first), q)
	}
	handle := b.inOrder()
	for _, id := range first {
		handle(id)
	}
	b.run(handle)
	if b.pending.Len() > 0 || b.read > 5*n {
		t.Errorf("%v; %d keys were read", &b.pending, b.read)
	}
}

// The order reads only so far ahead of subscribers that have enough to do.
func TestOrderReadsAheadOnlySoFar(t *testing.T) {
	b := newBacklog(t, 3*readAhead, func(id message.ID) uint64 { return uint64(id) % 2000 })
	for b.learn() {
		b.d.Next(1, nil)
	}
	if b.read > readAhead+8192 {
		t.Errorf("%d keys were read", b.read)
	}
}

func TestOrderHasLimitedKeys(t *testing.T) {
	b := newBacklog(t, 20_000, func(id message.ID) uint64 { return uint64(id) })
	b.d.order.mostKeys = 8192
	b.run(b.backOff)
	if !b.d.KeysFull() || b.read != 8192 {
		t.Fatalf("%d keys were read", b.read)
	}
	b.ripen(1, 8192)
	b.run(b.ack)
	if b.d.KeysFull() || b.pending.Len() > 0 {
		t.Errorf("left: %v", &b.pending)
	}
}

// Two messages of a key become due at once. The order has passed the first, and is reading the second.
func TestTimeComesDuringAReading(t *testing.T) {
	b := newBacklog(t, 2, func(message.ID) uint64 { return 7 })
	b.due.Delete(1, 2)
	b.d.Unlearned(lastID, 1)
	b.d.Learn(1, []Keyed{{ID: 1, Key: 7, Later: true}})
	b.d.Unlearned(lastID, 1)
	b.ripen(1, 2)
	b.d.Learn(2, []Keyed{{ID: 2, Key: 7}})
	var got []message.ID
	b.run(func(id message.ID) { got = append(got, id); b.ack(id) })
	if !slices.Equal(got, []message.ID{1, 2}) {
		t.Errorf("delivered: %v", got)
	}
}

func (*backlog) NextCondemned(message.ID) (message.ID, uint64, bool) { return 0, 0, false }
