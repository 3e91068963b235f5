package store

import (
	"math"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// clock is the time of one store, from which durations are measured. It runs as R does, not
// while the cluster is suspended, and continues when the state is loaded elsewhere. So a message
// keeps the rest of its time to live. Unlike R it also runs between two leaders, for up to maxGap: a
// change of leader delays nothing, and messages do not expire while all servers are down.
//
// Batches have only their cluster time T. lost says how much less has passed since then.
type clock struct {
	singlePage
	shift int64 // add it to R
	lost  []lost
}

// lost is the difference between T and the store's time when the messages from an id on were
// stored.
type lost struct {
	from message.ID
	time int64
}

// timed gives s a clock, if it has none.
func (m *Machine) timed(s *storeState) {
	if s.ext == nil {
		s.ext = new(storeExtensions)
	}
	if c := &s.ext.clock; !c.there {
		c.touch()
		c.lost = []lost{{time: m.time - m.running}}
	}
}

// maxGap is the most that the time of the stores advances from one entry to the next. A leader logs
// an entry at least twice as often while something waits for its time, so only the time without a
// leader is longer, and the jump of a clock.
const maxGap = 60e9

// curb keeps the time of the stores from advancing by more than maxGap. The first entry of a leader has the time
// of the last one before it, so R includes the time without a leader. gap is the time since the last
// entry.
func (m *Machine) curb(gap int64) {
	if gap <= maxGap {
		return
	}
	for _, s := range m.stores {
		if s.ext != nil {
			s.ext.clock.touch()
			s.ext.clock.shift -= gap - maxGap
			m.alarms.running = 1
		}
	}
}

// bridge continues the time of the stores after a change of leader. gap is the time since the last
// entry.
func (m *Machine) bridge(gap int64) {
	for _, s := range m.stores {
		if s.ext == nil {
			continue
		}
		s.ext.clock.touch()
		s.ext.clock.shift += min(gap, maxGap)
		m.alarms.running = 1 // the leader's alarms are new
	}
	m.linger(gap)
}

// linger leaves a dynamic durable at least half of its time to live under a new leader. Without a
// leader, its subscribers could not connect. gap is the time since the last entry. If it is 0, a
// later entry brings the time without a leader, and linger must run again.
func (m *Machine) linger(gap int64) {
	m.lingering = false
	for _, d := range m.durables {
		ttl := d.rules.GetDurableTtl()
		if ttl == 0 || !d.dynamic {
			continue
		}
		m.lingering = gap == 0
		if r, latest := &d.extend().record, m.now(d.store)-ttl/2; r.used < latest {
			r.touch()
			r.used = latest
		}
	}
}

// now returns the store's time. The store must have a clock.
func (m *Machine) now(s *storeState) int64 { return m.running + s.ext.clock.shift }

// born returns the store's time at which b was stored.
func (s *storeState) born(b *batch) int64 {
	list := s.ext.clock.lost
	i := len(list) - 1
	for i > 0 && list[i].from > b.first {
		i--
	}
	return b.stamp - list[i].time
}

// date notes when the messages from first on are stored, which are the newest.
func (m *Machine) date(s *storeState, first message.ID) {
	c := &s.ext.clock
	now := m.time - m.now(s)
	if c.lost[len(c.lost)-1].time == now {
		return
	}
	c.touch()
	if len(s.index.pages) > 0 {
		floor := s.index.first()
		keep := 0
		for keep+1 < len(c.lost) && c.lost[keep+1].from <= floor {
			keep++
		}
		c.lost = slices.Delete(c.lost, 0, keep)
	} else {
		c.lost = c.lost[:0]
	}
	c.lost = append(c.lost, lost{from: first, time: now})
}

// first returns the id of the first message in the index, which must not be empty.
func (x *index) first() message.ID {
	return x.pages[0].begin()
}

// AppendPage implements [extension].
func (c *clock) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return c.appendTo(dst, c.shift), c.has(page)
}

func (c *clock) appendTo(dst []byte, time int64) []byte {
	dst = putInts(dst, zigzag(time), uint64(len(c.lost)))
	for _, l := range c.lost {
		dst = putInts(dst, uint64(l.from), zigzag(l.time))
	}
	return dst
}

// LoadPage implements [extension].
func (c *clock) LoadPage(page uint64, value []byte) error {
	if err := c.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	c.shift = unzigzag(d.uint64())
	for n := d.int(math.MaxUint32); n > 0 && !d.failed; n-- {
		c.lost = append(c.lost, lost{message.ID(d.uint64()), unzigzag(d.uint64())})
	}
	d.failed = d.failed || len(c.lost) == 0
	return d.end()
}

// zigzag encodes a number that may be negative, so that small ones stay small.
func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

func unzigzag(v uint64) int64 { return int64(v>>1) ^ -int64(v&1) }
