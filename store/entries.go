package store

import (
	"cmp"
	"slices"
)

// entries counts, for each log entry, the batches that some durable needs. It is
// rebuilt from the indexes of the stores, so it is not saved.
type entries struct {
	chunks []*entryChunk // ascending, none empty, but perhaps the last while an entry is applied
	newest uint64        // the latest entry with a batch
	dead   []uint64      // dead entries that Dead has not yielded yet
	free   []*entryChunk
}

// chunkEntries is how many entries one chunk counts for. Neighbouring entries are
// usually needed for equally long, and 64 of them take less than 5 bytes each.
const chunkEntries = 64

type entryChunk struct {
	number uint64 // of its first entry, divided by chunkEntries
	live   [chunkEntries]uint32
	some   int // how many of live are not 0
}

// add counts another needed batch in the entry at index, which is the newest entry.
func (e *entries) add(index uint64) {
	number := index / chunkEntries
	if n := len(e.chunks); n == 0 || e.chunks[n-1].number != number {
		e.chunks = append(e.chunks, e.chunk(number))
	}
	c := e.chunks[len(e.chunks)-1]
	if c.live[index%chunkEntries] == 0 {
		c.some++
	}
	c.live[index%chunkEntries]++
	e.newest = index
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

// addAll counts the batches of a loaded state. indexes has the entry of each, in any order.
func (e *entries) addAll(indexes []uint64) {
	slices.Sort(indexes)
	for _, index := range indexes {
		e.add(index)
	}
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

// drop records that a batch of the entry at index is dead. now is the entry that is
// being applied: until its end it is not known whether that entry is dead.
func (e *entries) drop(index, now uint64) bool {
	i, ok := e.find(index)
	if !ok || e.chunks[i].live[index%chunkEntries] == 0 {
		return false
	}
	c := e.chunks[i]
	if c.live[index%chunkEntries]--; c.live[index%chunkEntries] > 0 {
		return true
	}
	c.some--
	if index != now {
		e.dead = append(e.dead, index)
		e.trim(i)
	}
	return true
}

// close ends the entry at index. If none of its batches is needed, the entry is dead.
func (e *entries) close(index uint64) {
	if e.newest != index {
		return
	}
	i, ok := e.find(index)
	if ok && e.chunks[i].live[index%chunkEntries] > 0 {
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
		for k, live := range c.live {
			if index := c.number*chunkEntries + uint64(k); live > 0 && index >= lo {
				if index >= hi {
					return
				}
				yield(index)
			}
		}
	}
}
