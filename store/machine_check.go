package store

import (
	"fmt"
	"math/bits"
	"sort"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Check returns the first broken invariant of m, or nil. State hashes miss a mistake that all replicas share, so Check
// counts everything again. Its time grows with the backlog: only tests and the simulator call it.
func (m *Machine) Check() error {
	uses := newEntryCount(&m.entries)
	for _, s := range m.stores {
		if err := m.checkStore(s, uses); err != nil {
			return fmt.Errorf("store %q: %w", s.spec.name, err)
		}
	}
	if g := m.loads.staged; g != nil {
		for _, s := range g.state.stores {
			if err := s.index.check(); err != nil {
				return fmt.Errorf("staged store %q: %w", s.spec.name, err)
			}
			s.index.each(uses.add)
		}
		if err := g.state.checkSessions(); err != nil {
			return fmt.Errorf("staged: %w", err)
		}
	}
	for _, c := range m.chores.list {
		if c.deleted != nil {
			c.deleted.index.each(uses.add)
		}
	}
	if err := uses.checkLive(); err != nil {
		return err
	}
	if err := uses.checkBytes(m.Pinned()); err != nil {
		return err
	}
	return m.checkSessions()
}

// entryCount counts the batches of each log entry, and the bytes that they need.
type entryCount struct {
	of     *entries
	chunks []entryUses // parallel to of.chunks
	dead   []uint64    // entries that have a batch, but are not live
}

func newEntryCount(e *entries) *entryCount {
	return &entryCount{of: e, chunks: make([]entryUses, len(e.chunks))}
}

func (c *entryCount) add(b *batch) {
	i, ok := c.of.find(b.entry)
	if !ok || !c.of.chunks[i].has(b.entry) {
		c.dead = append(c.dead, b.entry)
		return
	}
	u := &c.chunks[i][b.entry%chunkEntries]
	u.live++
	u.needed += b.needed()
}

// each calls f with each live entry, what the machine has recorded for it, and what c has counted. It stops at an error.
func (c *entryCount) each(f func(index uint64, recorded, counted entryUse) error) error {
	for i, chunk := range c.of.chunks {
		for rest := chunk.live; rest != 0; rest &= rest - 1 {
			k := uint64(bits.TrailingZeros64(rest))
			if err := f(chunk.number*chunkEntries+k, chunk.get(k), c.chunks[i][k]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkLive compares the numbers of batches.
func (c *entryCount) checkLive() error {
	for i, chunk := range c.of.chunks {
		if chunk.live == 0 || i > 0 && c.of.chunks[i-1].number >= chunk.number {
			return fmt.Errorf("chunk %d has no live entry, or is out of order", chunk.number)
		}
	}
	if len(c.dead) > 0 {
		return fmt.Errorf("entry %d has a batch, but is not live", c.dead[0])
	}
	return c.each(func(index uint64, recorded, counted entryUse) error {
		if recorded.live != counted.live || counted.live == 0 {
			return fmt.Errorf("entry %d: live is %d, has %d batches", index, recorded.live, counted.live)
		}
		return nil
	})
}

// checkBytes compares the bytes of each entry, and their sums with those of [Machine.Pinned].
func (c *entryCount) checkBytes(allPinned, allNeeded uint64) error {
	var pinned, needed uint64
	err := c.each(func(index uint64, recorded, counted entryUse) error {
		if recorded.needed != counted.needed {
			return fmt.Errorf("entry %d needs %d bytes, its batches need %d", index, recorded.needed, counted.needed)
		}
		pinned += recorded.pinned()
		needed += uint64(counted.needed)
		return nil
	})
	if err == nil && (allPinned != pinned || allNeeded != needed) {
		return fmt.Errorf("%d bytes are pinned and %d needed, the entries have %d and %d", allPinned, allNeeded, pinned, needed)
	}
	return err
}

// check returns what is wrong with the pages of x.
func (x *index) check() error {
	open := 0
	for i, p := range x.pages {
		if (p.batches == nil) == (p.closed == nil) || p.len() == 0 || i > 0 && x.pages[i-1].number >= p.number {
			return fmt.Errorf("index page %d is open and closed, empty or out of order", p.number)
		}
		if p.batches != nil {
			open++
			if x.hot[p.at] != p {
				return fmt.Errorf("index page %d is open and not hot", p.number)
			}
		}
	}
	hot := 0
	for _, p := range x.hot {
		if p != nil {
			hot++
		}
	}
	if hot != open {
		return fmt.Errorf("%d index pages are open, %d hot", open, hot)
	}
	return nil
}

func (m *Machine) checkStore(s *storeState, uses *entryCount) error {
	pairs := newPairCount(&s.index)
	for _, c := range m.chores.list {
		if c.ids != nil && c.store == s.id {
			c.ids.Runs(0, ^message.ID(0), pairs.add)
		}
	}
	var dynamic uint32
	for _, d := range m.durables {
		if d.store != s {
			continue
		}
		if d.matched != d.acked+d.pending.Len() {
			return fmt.Errorf("durable %q: matched %d, acked %d, pending %d", d.name, d.matched, d.acked, d.pending.Len())
		}
		if m.byID[d.id] != d || s.names[d.name] != d || d.scratch.count > 0 {
			return fmt.Errorf("durable %q is not linked as it should be", d.name)
		}
		if err := m.checkMore(d); err != nil {
			return fmt.Errorf("durable %q: %w", d.name, err)
		}
		if d.dynamic {
			dynamic++
		}
		d.pending.Runs(0, ^message.ID(0), pairs.add)
	}
	if dynamic != s.dynamic {
		return fmt.Errorf("%d dynamic durables, counted %d", dynamic, s.dynamic)
	}
	return s.checkBatches(pairs, uses)
}

// pairCount counts the pending (durable, message) pairs in each batch of a store.
type pairCount struct {
	batches []batchPairs // ascending
	all     uint64       // also those in no batch
}

type batchPairs struct {
	batch
	pairs uint64
}

func newPairCount(x *index) *pairCount {
	n := 0
	for _, p := range x.pages {
		n += p.len()
	}
	c := &pairCount{batches: make([]batchPairs, 0, n)}
	x.each(func(b *batch) { c.batches = append(c.batches, batchPairs{batch: *b}) })
	return c
}

// add counts one pair for each of the n messages from first on.
func (c *pairCount) add(first message.ID, n uint64) bool {
	c.all += n
	last := first + message.ID(n-1)
	at := sort.Search(len(c.batches), func(i int) bool { return c.batches[i].last() >= first })
	for ; at < len(c.batches) && c.batches[at].first <= last; at++ {
		b := &c.batches[at]
		b.pairs += uint64(min(last, b.last())-max(first, b.first)) + 1
	}
	return true
}

// checkBatches compares the index and the size of s with the pending pairs.
func (s *storeState) checkBatches(c *pairCount, uses *entryCount) error {
	if err := s.index.check(); err != nil {
		return err
	}
	var messages, bytes, sum uint64
	prev := message.ID(0)
	for i := range c.batches {
		b := &c.batches[i]
		if b.first <= prev || b.last() > s.last() {
			return fmt.Errorf("batch %v after %v, last id is %v", b.first, prev, s.last())
		}
		prev = b.last()
		if b.live != b.pairs || b.pairs == 0 {
			return fmt.Errorf("batch %v: live is %d, %d pairs are pending", b.first, b.live, b.pairs)
		}
		sum += b.pairs
		uses.add(&b.batch)
		m0, b0 := b.usage()
		messages, bytes = messages+m0, bytes+b0
	}
	if messages != s.messages || bytes != s.bytes {
		return fmt.Errorf("messages and bytes of a store are the sums over its index: it counts %d and %d, the index has %d and %d",
			s.messages, s.bytes, messages, bytes)
	}
	if c.all != sum {
		return fmt.Errorf("%d pairs are pending, the index has %d", c.all, sum)
	}
	return nil
}

// checkMore checks what a durable has beyond its messages.
func (m *Machine) checkMore(d *durableState) error {
	if !d.agreesOnKeys() {
		return fmt.Errorf("its keys and %v differ", &d.pending)
	}
	if err := d.checkSets(); err != nil {
		return err
	}
	open := d.open()
	if open.Len()+d.extensions().condemned.Len() != d.pending.Len() {
		return fmt.Errorf("%v, of which %v are open", &d.pending, open)
	}
	enforced := !m.suspended && d.chore == nil && !d.rules.GetDiscardRefuse() && (!m.trims(d) || !d.mayBeHeld())
	enforced = enforced && m.heldFrom(d) > d.store.last()
	counted := open.Len()
	open.Runs(0, d.reprieve().last, func(_ message.ID, n uint64) bool {
		counted -= n
		return true
	})
	if r := d.rules; enforced && (r.GetMessageLimit() > 0 && counted > r.MessageLimit) {
		return fmt.Errorf("%d messages, %d are allowed", counted, r.MessageLimit)
	}
	if d.quota.id != 0 {
		bytes := uint64(0)
		open.Runs(d.reprieve().last+1, d.quota.id, func(first message.ID, n uint64) bool {
			bytes += d.weigh(first, n)
			return true
		})
		if bytes != d.quota.bytes || enforced && d.rules.GetByteLimit() > 0 && bytes > d.rules.ByteLimit {
			return fmt.Errorf("%d bytes, %d are counted, %d allowed", bytes, d.quota.bytes, d.rules.GetByteLimit())
		}
	}
	if d.ext == nil {
		return nil
	}
	dropped := uint64(0)
	for _, n := range d.ext.record.dropped {
		dropped += n
	}
	if p := d.ext.record.replay; dropped > d.acked || p.next > p.end || p.end > d.store.last() {
		return fmt.Errorf("%d messages dropped, %d left, replay %+v up to %v", dropped, d.acked, p, d.store.last())
	}
	return d.ext.held.check(&d.pending)
}

// check compares the set of the ids that wait with the calendar, as far as they are pending.
func (w *waits) check(pending *durable.Pending) error {
	if w.Len() == 0 && w.set.Len() == 0 {
		return nil
	}
	var set durable.Pending
	w.Each(func(r Range) { set.AddRange(r.First, uint64(r.Last-r.First)+1) })
	var err error
	pending.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		for id := first; id < first+message.ID(n); id++ {
			if set.Contains(id) != w.set.Contains(id) {
				err = fmt.Errorf("message %v waits: %v, by the calendar: %v", id, w.set.Contains(id), set.Contains(id))
			}
		}
		return err == nil
	})
	return err
}

func (m *Machine) checkSessions() error {
	n := 0
	for x, prev := m.sessions.first, (*session)(nil); x != nil; prev, x = x, x.next {
		n++
		if prev != nil && prev.used >= x.used || x.prev != prev {
			return fmt.Errorf("session %d is out of order", x.id)
		}
		if uint64(len(x.outcomes)) != min(x.last, maxOutcomes) || m.sessions.byID[x.id] != x {
			return fmt.Errorf("session %d: %d outcomes at sequence %d", x.id, len(x.outcomes), x.last)
		}
	}
	if n != len(m.sessions.byID) {
		return fmt.Errorf("%d sessions in order, %d known", n, len(m.sessions.byID))
	}
	return nil
}
