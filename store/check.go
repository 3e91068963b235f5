package store

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Check returns the first broken invariant of m, or nil. State hashes miss a mistake that all replicas share, so Check
// counts everything again. Its time grows with the backlog: only tests and the simulator call it.
func (m *Machine) Check() error {
	entryLives := make(map[uint64]uint32)
	for _, s := range m.stores {
		if err := m.checkStore(s, entryLives); err != nil {
			return fmt.Errorf("store %q: %w", s.spec.name, err)
		}
	}
	if g := m.loads.staged; g != nil {
		for _, s := range g.state.stores {
			if err := s.index.check(); err != nil {
				return fmt.Errorf("staged store %q: %w", s.spec.name, err)
			}
			s.index.each(func(b *batch) { entryLives[b.entry]++ })
		}
		if err := g.state.checkSessions(); err != nil {
			return fmt.Errorf("staged: %w", err)
		}
	}
	for _, s := range m.deletedStores() {
		s.index.each(func(b *batch) { entryLives[b.entry]++ })
	}
	if err := m.entries.check(entryLives); err != nil {
		return err
	}
	if err := m.checkPinned(); err != nil {
		return err
	}
	return m.checkSessions()
}

// deletedStores returns the indexes that chores have.
func (m *Machine) deletedStores() (list []*storeState) {
	for _, c := range m.chores.list {
		if c.deleted != nil {
			list = append(list, &storeState{index: c.deleted.index})
		}
	}
	return list
}

// checkPinned compares the bytes that the entries count with the batches.
func (m *Machine) checkPinned() error {
	stores, needs := append(m.deletedStores(), m.stores...), map[uint64]uint32{}
	if g := m.loads.staged; g != nil {
		stores = slices.Concat(stores, g.state.stores)
	}
	for _, s := range stores {
		s.index.each(func(b *batch) { needs[b.entry] += b.needed() })
	}
	var pinned, needed uint64
	for entry, n := range needs {
		u := m.entries.use(entry)
		if u.needed != n {
			return fmt.Errorf("entry %d needs %d bytes, its batches need %d", entry, u.needed, n)
		}
		pinned, needed = pinned+u.pinned(), needed+uint64(n)
	}
	if p, n := m.Pinned(); p != pinned || n != needed {
		return fmt.Errorf("%d bytes are pinned and %d needed, the entries have %d and %d", p, n, pinned, needed)
	}
	return nil
}

// check compares what e counts with the truth.
func (e *entries) check(lives map[uint64]uint32) error {
	live := 0
	for i, c := range e.chunks {
		some := 0
		for k, u := range c.uses() {
			n := u.live
			if index := c.number*chunkEntries + uint64(k); n != lives[index] {
				return fmt.Errorf("entry %d: live is %d, has %d batches", index, n, lives[index])
			}
			if n > 0 {
				some++
			}
		}
		if some == 0 || some != bits.OnesCount64(c.live) || i > 0 && e.chunks[i-1].number >= c.number {
			return fmt.Errorf("chunk %d counts %d live entries, has %d, or is out of order", c.number, bits.OnesCount64(c.live), some)
		}
		live += some
	}
	if live != len(lives) {
		return fmt.Errorf("%d entries are live, %d known", len(lives), live)
	}
	return nil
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

func (m *Machine) checkStore(s *storeState, entryLives map[uint64]uint32) error {
	pairs := make(map[message.ID]uint64)
	count := func(first message.ID, n uint64) bool {
		for k := range n {
			pairs[first+message.ID(k)]++
		}
		return true
	}
	for _, c := range m.chores.list {
		if c.ids != nil && c.store == s.id {
			c.ids.Runs(0, ^message.ID(0), count)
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
		d.pending.Runs(0, ^message.ID(0), count)
	}
	if dynamic != s.dynamic {
		return fmt.Errorf("%d dynamic durables, counted %d", dynamic, s.dynamic)
	}
	var messages, bytes, sum uint64
	prev := message.ID(0)
	err := s.index.check()
	s.index.each(func(b *batch) {
		if b.first <= prev || b.last() > s.last() {
			err = fmt.Errorf("batch %v after %v, last id is %v", b.first, prev, s.last())
		}
		prev = b.last()
		var want uint64
		for id := b.first; id <= b.last(); id++ {
			want += pairs[id]
		}
		if b.live != want || want == 0 {
			err = fmt.Errorf("batch %v: live is %d, %d pairs are pending", b.first, b.live, want)
		}
		sum += want
		entryLives[b.entry]++
		m0, b0 := b.usage()
		messages, bytes = messages+m0, bytes+b0
	})
	if err != nil {
		return err
	}
	if messages != s.messages || bytes != s.bytes {
		return fmt.Errorf("accounts %d messages and %d bytes, holds %d and %d", s.messages, s.bytes, messages, bytes)
	}
	var all uint64
	for _, n := range pairs {
		all += n
	}
	if all != sum {
		return fmt.Errorf("%d pairs are pending, the index has %d", all, sum)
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
			bytes += d.store.index.weigh(first, n)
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
