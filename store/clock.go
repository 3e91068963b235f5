package store

import (
	"math"
	"slices"
	"sort"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// The machine has two times. T is the cluster time: it follows the wall clocks, in both directions, and gives stamps
// and delivery times their meaning. R is the running time, in which all durations count. R runs only while the cluster has a
// leader and is not suspended, and no wall clock affects it. Below LevelSteady, clock_level1.go says how both advance.

// clock is the time of one store, from which durations are measured. It runs as R does, and continues when
// the state is loaded elsewhere. So a message keeps the rest of its time to live.
//
// Batches have only their cluster time T. lost says how much less has passed since then.
type clock struct {
	singlePage
	shift int64 // add it to R
	lost  []lost
	fork  forkTime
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

// pass takes the stamp of an entry. An entry without commands corrects T, and lets no time pass.
func (m *Machine) pass(term uint64, stamp int64, empty bool) {
	passed := max(0, stamp-m.time) // T is ahead if the state was loaded below LevelSteady
	if empty {
		passed = 0
	}
	if stamp != m.time+passed {
		for _, s := range m.stores {
			if len(s.index.pages) > 0 {
				m.timed(s) // later, T would not tell the age of the messages any more
			}
		}
	}
	if m.time = stamp; m.suspended {
		return
	}
	m.running += passed
	if term > m.term {
		m.wake()
	}
	if term > m.term || m.lingering {
		m.linger(passed)
	}
}

// wake has the leader propose an Advance, which finds the alarms. They are not part of the state.
func (m *Machine) wake() {
	if slices.ContainsFunc(m.stores, func(s *storeState) bool { return s.ext != nil }) {
		m.alarms.running = 1
	}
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
func (s *storeState) born(b *batch) int64 { return b.stamp - lostAt(s.ext.clock.lost, b.first) }

// lostAt returns the difference for an id. The list must not be empty.
func lostAt(list []lost, id message.ID) int64 {
	after := sort.Search(len(list), func(i int) bool { return list[i].from > id })
	return list[max(0, after-1)].time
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
	if c.lost = append(c.lost, lost{from: first, time: now}); len(c.lost) > maxLost && m.level >= LevelSteady {
		c.join()
	}
}

// maxLost is how many corrections and pauses of its time a store remembers for its messages.
const maxLost = 1024

// join merges the two neighbours that differ least, except the newest. Their messages count as younger by at most that difference.
func (c *clock) join() {
	gap := func(i int) int64 { return max(c.lost[i].time-c.lost[i-1].time, c.lost[i-1].time-c.lost[i].time) }
	best := 1
	for i := 2; i < len(c.lost)-1; i++ {
		if gap(i) < gap(best) {
			best = i
		}
	}
	c.lost[best-1].time = min(c.lost[best-1].time, c.lost[best].time)
	c.lost = slices.Delete(c.lost, best, best+1)
}

// sorted returns an id below which the first batch with a stamp of at least t lies, if there is one. Below that id, no batch
// with a lower stamp follows it. Stamps fall only where T was set back, and the clock has these places.
func (s *storeState) sorted(t int64) message.ID {
	list := s.extensions().clock.lost
	for i := 1; i < len(list); i++ {
		if list[i].time >= list[i-1].time {
			continue
		}
		if b := s.index.before(list[i].from); b != nil && b.stamp >= t {
			return list[i].from
		}
	}
	return ^message.ID(0)
}

// before returns the last batch that ends below an id, or nil.
func (x *index) before(id message.ID) *batch {
	page, at, _ := x.find(id)
	if at == 0 {
		if page--; page < 0 {
			return nil
		}
		x.open(x.pages[page])
		at = len(x.pages[page].batches)
	}
	return &x.pages[page].batches[at-1]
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
	if c.fork.known {
		dst = putInts(dst, uint64(c.fork.epoch), zigzag(c.fork.time))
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
	if len(d.b) > 0 {
		c.fork = forkTime{true, uint16(d.int(math.MaxUint16)), unzigzag(d.uint64())}
	}
	d.failed = d.failed || len(c.lost) == 0
	return d.end()
}

// zigzag encodes a number that may be negative, so that small ones stay small.
func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

func unzigzag(v uint64) int64 { return int64(v>>1) ^ -int64(v&1) }
