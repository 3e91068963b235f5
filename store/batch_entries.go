package store

import (
	"cmp"
	"math/bits"
	"slices"
)

// entries counts, for each log entry, the batches that some durable needs, and their bytes. It is
// rebuilt from the indexes of the stores, so it is not saved.
type entries struct {
	chunks  []*entryChunk // ascending, none empty, except while an entry is applied
	newest  uint64        // the latest entry with a batch
	dead    []uint64      // dead entries that Dead has not yielded yet
	emptied []int         // positions of chunks that wait for cutEmptied
	free    []*entryChunk // open and empty

	needed, pinned uint64                 // sums over the live entries
	loading        map[uint64]*entryChunk // between load and loaded; for look-ups only
}

// openChunks is how many of the newest chunks stay open. They take 53 KB. If subscribers keep up, their
// entries die before a chunk is packed.
const openChunks = 64

// entryUse says how much of an entry is needed.
type entryUse struct {
	live   uint32 // batches
	needed uint32 // bytes, of these batches
	size   uint32 // bytes; after a load, only up to the end of the last batch that was live then
}

// pinned returns how many bytes the entry keeps beyond those that are needed.
func (u entryUse) pinned() uint64 {
	if u.live == 0 || u.size < u.needed {
		return 0
	}
	return uint64(u.size - u.needed)
}

// count counts a batch of an entry of c.
func (e *entries) count(c *entryChunk, b *batch) {
	var u entryUse
	if c.has(b.entry) {
		u = c.get(b.entry)
		e.pinned -= u.pinned()
	}
	needed := b.needed()
	u = entryUse{live: u.live + 1, needed: u.needed + needed, size: max(u.size, b.offset+b.size())}
	e.needed += uint64(needed)
	e.pinned += u.pinned()
	e.newest = max(e.newest, b.entry)
	c.put(b.entry, u)
}

// add counts another needed batch in the newest entry.
func (e *entries) add(b *batch) {
	number := b.entry / chunkEntries
	if n := len(e.chunks); n == 0 || e.chunks[n-1].number != number {
		e.appendChunk(number)
	}
	e.count(e.chunks[len(e.chunks)-1], b)
}

// appendChunk appends an empty, open chunk. It packs the chunk that is then no longer among the newest.
func (e *entries) appendChunk(number uint64) *entryChunk {
	var c *entryChunk
	switch old, free := len(e.chunks)-openChunks, len(e.free); {
	case old >= 0 && e.chunks[old].open != nil:
		c = &entryChunk{open: e.chunks[old].open}
		e.chunks[old].pack(c.open)
	case free > 0:
		c = e.free[free-1]
		e.free = e.free[:free-1]
	default:
		c = &entryChunk{open: new(entryUses)}
	}
	c.number = number
	e.chunks = append(e.chunks, c)
	return c
}

// load counts a batch of a loaded state. Batches come in any order. Call loaded after the last.
func (e *entries) load(b *batch) {
	number := b.entry / chunkEntries
	if n := len(e.chunks); n > 0 && e.chunks[n-1].number == number {
		e.count(e.chunks[n-1], b)
		return
	}
	c := e.loading[number]
	if c == nil {
		if e.loading == nil {
			e.loading = map[uint64]*entryChunk{}
		}
		c = e.appendChunk(number)
		e.loading[number] = c
	}
	e.count(c, b)
}

// loaded puts the chunks in order. It packs the open ones, which need not be the newest, and those that have grown.
func (e *entries) loaded() {
	slices.SortFunc(e.chunks, func(a, b *entryChunk) int { return cmp.Compare(a.number, b.number) })
	e.loading = nil
	for _, c := range e.chunks {
		if c.open != nil || cap(c.records) > len(c.records) {
			c.repack()
		}
	}
}

// use returns the use of the entry at index.
func (e *entries) use(index uint64) entryUse {
	if i, ok := e.find(index); ok && e.chunks[i].has(index) {
		return e.chunks[i].get(index)
	}
	return entryUse{}
}

// find returns the chunk of the entry at index, or the position at which to insert it.
func (e *entries) find(index uint64) (int, bool) {
	number := index / chunkEntries
	if n := len(e.chunks); n > 0 && e.chunks[n-1].number <= number {
		// Batches that are dropped right after they were added are at the end.
		if e.chunks[n-1].number == number {
			return n - 1, true
		}
		return n, false
	}
	if len(e.chunks) > 0 {
		// Batches that are settled in order are at the beginning, and a backlog often lacks no chunk.
		if i := number - e.chunks[0].number; i < uint64(len(e.chunks)) && e.chunks[i].number == number {
			return int(i), true
		}
	}
	return slices.BinarySearchFunc(e.chunks, number, func(c *entryChunk, number uint64) int { return cmp.Compare(c.number, number) })
}

// drop records that a batch leaves its entry. now is as for change.
func (e *entries) drop(b *batch, now uint64) bool {
	return e.change(&batch{entry: b.entry}, b.needed(), now)
}

// change records that b has gained or lost pending messages. It needed so many bytes before. now is
// the entry that is being applied: until its end it is not known whether that entry is dead. The
// result is false if the entry is not live.
func (e *entries) change(b *batch, needed uint32, now uint64) bool {
	i, ok := e.find(b.entry)
	if !ok || !e.chunks[i].has(b.entry) {
		return false
	}
	c := e.chunks[i]
	u := c.get(b.entry)
	e.needed -= uint64(u.needed)
	e.pinned -= u.pinned()
	if b.live == 0 {
		u.live--
	}
	if u.live > 0 {
		u.needed += b.needed() - needed
		e.needed += uint64(u.needed)
		e.pinned += u.pinned()
		c.put(b.entry, u)
		return true
	}
	c.remove(b.entry)
	if b.entry == now {
		return true
	}
	e.dead = append(e.dead, b.entry)
	switch {
	case c.live == 0:
		e.cut(i)
	case i > 0 && c.wasteful(): // the first chunk is usually about to die
		c.repack()
	}
	return true
}

// close ends the entry at index, which has size bytes. If none of its batches is needed, the entry is dead.
func (e *entries) close(index uint64, size uint32) {
	defer e.cutEmptied()
	if e.newest != index {
		return
	}
	i, ok := e.find(index)
	if ok && e.chunks[i].has(index) {
		c := e.chunks[i]
		if u := c.get(index); u.size < size {
			e.pinned -= u.pinned()
			u.size = size
			e.pinned += u.pinned()
			c.put(index, u)
		}
		return
	}
	e.dead = append(e.dead, index)
	if ok && e.chunks[i].live == 0 {
		e.cut(i)
	}
}

// cut removes the chunk at i, which is empty. If many chunks would move, it leaves that to cutEmptied.
func (e *entries) cut(i int) {
	if len(e.emptied) > 0 || i > 0 && len(e.chunks)-i > openChunks {
		e.emptied = append(e.emptied, i)
		return
	}
	c := e.chunks[i]
	if i == 0 && len(e.chunks) > 64 {
		e.chunks[0] = nil
		e.chunks = e.chunks[1:] // a backlog that is settled in order: nothing is moved
	} else {
		e.chunks = slices.Delete(e.chunks, i, i+1)
	}
	if c.open != nil && len(e.free) < maxFree {
		e.free = append(e.free, c)
	}
}

// cutEmptied removes the chunks that an entry has emptied, and moves each other chunk once at most.
func (e *entries) cutEmptied() {
	if len(e.emptied) == 0 {
		return
	}
	slices.Sort(e.emptied)
	e.emptied = append(slices.Compact(e.emptied), len(e.chunks))
	keep := e.emptied[0]
	for k, end := range e.emptied[1:] {
		from := e.emptied[k]
		if e.chunks[from].live == 0 { // the newest chunk may have got a batch since
			from++
		}
		keep += copy(e.chunks[keep:], e.chunks[from:end])
	}
	clear(e.chunks[keep:])
	e.chunks, e.emptied = e.chunks[:keep], e.emptied[:0]
}

// Dead yields, in ascending order, the indexes of entries that have become unneeded
// since the last call. It yields each entry once, and only entries that Live would have
// yielded before.
func (m *Machine) Dead(yield func(index uint64)) {
	slices.Sort(m.entries.dead)
	for _, index := range m.entries.dead {
		yield(index)
	}
	m.entries.dead = m.entries.dead[:0]
}

// Live yields, in ascending order, the indexes from lo up to but not including hi of
// the entries that hold a needed message.
func (m *Machine) Live(lo, hi uint64, yield func(index uint64)) {
	i, _ := m.entries.find(lo)
	for _, c := range m.entries.chunks[i:] {
		for rest := c.live; rest != 0; rest &= rest - 1 {
			if index := c.number*chunkEntries + uint64(bits.TrailingZeros64(rest)); index >= lo {
				if index >= hi {
					return
				}
				yield(index)
			}
		}
	}
}
