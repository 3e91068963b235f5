package store

import (
	"cmp"
	"slices"
)

// entries counts, for each log entry, the batches that some durable needs, and their bytes. It is
// rebuilt from the indexes of the stores, so it is not saved.
type entries struct {
	chunks []*entryChunk // ascending, none empty, but perhaps the last while an entry is applied
	newest uint64        // the latest entry with a batch
	dead   []uint64      // dead entries that Dead has not yielded yet
	free   []*entryChunk

	needed, pinned uint64                 // sums over the live entries
	loading        map[uint64]*entryChunk // between load and loaded; for look-ups only
}

// chunkEntries is how many entries one chunk counts for. Neighbouring entries are
// usually needed for equally long, and 64 of them take 14 bytes each.
const chunkEntries = 64

type entryChunk struct {
	number uint64 // of its first entry, divided by chunkEntries
	use    [chunkEntries]entryUse
	some   int // how many entries are live
}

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

// set changes the use of an entry of c, and the sums with it.
func (e *entries) set(c *entryChunk, index uint64, to entryUse) {
	u := &c.use[index%chunkEntries]
	e.needed += uint64(to.needed) - uint64(u.needed)
	e.pinned += to.pinned() - u.pinned()
	c.some += int(min(to.live, 1)) - int(min(u.live, 1))
	*u = to
}

// count counts a batch of an entry of c.
func (e *entries) count(c *entryChunk, b *batch) {
	u := c.use[b.entry%chunkEntries]
	e.set(c, b.entry, entryUse{live: u.live + 1, needed: u.needed + b.needed(), size: max(u.size, b.offset+b.size())})
	e.newest = max(e.newest, b.entry)
}

// add counts another needed batch in the newest entry.
func (e *entries) add(b *batch) {
	number := b.entry / chunkEntries
	if n := len(e.chunks); n == 0 || e.chunks[n-1].number != number {
		e.chunks = append(e.chunks, e.chunk(number))
	}
	e.count(e.chunks[len(e.chunks)-1], b)
}

// chunk returns an empty chunk.
func (e *entries) chunk(number uint64) *entryChunk {
	if n := len(e.free); n > 0 {
		c := e.free[n-1]
		e.free = e.free[:n-1]
		*c = entryChunk{number: number}
		return c
	}
	return &entryChunk{number: number}
}

// load counts a batch of a loaded state. Batches come in any order. Call loaded after the last.
func (e *entries) load(b *batch) {
	number := b.entry / chunkEntries
	c := e.loading[number]
	if c == nil {
		if e.loading == nil {
			e.loading = map[uint64]*entryChunk{}
		}
		c = e.chunk(number)
		e.loading[number], e.chunks = c, append(e.chunks, c)
	}
	e.count(c, b)
}

func (e *entries) loaded() {
	slices.SortFunc(e.chunks, func(a, b *entryChunk) int { return cmp.Compare(a.number, b.number) })
	e.loading = nil
}

// use returns the use of the entry at index.
func (e *entries) use(index uint64) entryUse {
	if i, ok := e.find(index); ok {
		return e.chunks[i].use[index%chunkEntries]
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
	if len(e.chunks) > 0 && e.chunks[0].number == number {
		return 0, true // batches that are settled in order are at the beginning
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
	if !ok || e.chunks[i].use[b.entry%chunkEntries].live == 0 {
		return false
	}
	u := e.chunks[i].use[b.entry%chunkEntries]
	if u.needed += b.needed() - needed; b.live == 0 {
		u.live--
	}
	e.set(e.chunks[i], b.entry, u)
	if u.live == 0 && b.entry != now {
		e.dead = append(e.dead, b.entry)
		e.trim(i)
	}
	return true
}

// close ends the entry at index, which has size bytes. If none of its batches is needed, the entry is dead.
func (e *entries) close(index uint64, size uint32) {
	if e.newest != index {
		return
	}
	i, ok := e.find(index)
	if u := e.use(index); u.live > 0 {
		u.size = max(u.size, size)
		e.set(e.chunks[i], index, u)
		return
	}
	e.dead = append(e.dead, index)
	if ok {
		e.trim(i)
	}
}

// trim removes the chunk at i if it is empty.
func (e *entries) trim(i int) {
	c := e.chunks[i]
	if c.some > 0 {
		return
	}
	if i == 0 && len(e.chunks) > 64 {
		e.chunks[0] = nil
		e.chunks = e.chunks[1:] // a backlog that is settled in order: nothing is moved
	} else {
		e.chunks = slices.Delete(e.chunks, i, i+1)
	}
	if len(e.free) < maxFree {
		e.free = append(e.free, c)
	}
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
		for k := range c.use {
			if index := c.number*chunkEntries + uint64(k); c.use[k].live > 0 && index >= lo {
				if index >= hi {
					return
				}
				yield(index)
			}
		}
	}
}
