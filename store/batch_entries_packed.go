package store

import (
	"math/bits"
	"slices"
)

// A backlog keeps an entryUse for each of its log entries, and most bits of these numbers are 0. In a busy cluster, most
// entries around a waiting message are dead, too. So an old chunk is packed: it has records only for entries that were live
// then, and each field is as wide as its greatest value in the chunk. For example, an entry of 240 bytes with one batch
// takes 1 + 8 + 8 bits, which makes a record of 3 bytes.
//
// All records of a chunk have one length, so a settlement changes its record in place. Settlements in any order open no chunk.
//
// Invariant: get returns what put was given last, in both forms. So nothing but memory depends on the form.

// chunkEntries is how many entries one chunk counts for: one for each bit of a mask.
const chunkEntries = 64

// entryUses has the uses of the entries of a chunk. Those of dead entries mean nothing.
type entryUses [chunkEntries]entryUse

// entryChunk counts for neighbouring entries. It is open or packed.
type entryChunk struct {
	number uint64     // of its first entry, divided by chunkEntries
	live   uint64     // a bit for each live entry
	open   *entryUses // nil if the chunk is packed

	// Of a packed chunk.
	recorded uint64 // a bit for each entry with a record; it includes live
	records  []byte // each is a little-endian number with live in its lowest bits, then needed, then size
	length   uint8  // of a record, in bytes
	liveBits uint8
	byteBits uint8 // of needed, and of size
}

// has reports whether the entry at index, which belongs to c, is live.
func (c *entryChunk) has(index uint64) bool { return c.live&(1<<(index%chunkEntries)) != 0 }

// get returns the use of the entry at index, which must be live.
func (c *entryChunk) get(index uint64) entryUse {
	if c.open != nil {
		return c.open[index%chunkEntries]
	}
	return c.read(index)
}

// put sets the use of the entry at index, which is live afterwards.
func (c *entryChunk) put(index uint64, u entryUse) {
	if c.open != nil {
		c.open[index%chunkEntries] = u
	} else {
		c.write(index, u)
	}
	c.live |= 1 << (index % chunkEntries)
}

// remove makes the entry at index dead.
func (c *entryChunk) remove(index uint64) { c.live &^= 1 << (index % chunkEntries) }

// offset returns where the record of the entry at index begins, or would begin.
func (c *entryChunk) offset(index uint64) int {
	return bits.OnesCount64(c.recorded&(1<<(index%chunkEntries)-1)) * int(c.length)
}

// read is get for a packed chunk.
func (c *entryChunk) read(index uint64) entryUse {
	var v uint64
	record := c.records[c.offset(index):][:c.length]
	for i := len(record) - 1; i >= 0; i-- {
		v = v<<8 | uint64(record[i])
	}
	liveBits, byteBits := c.liveBits%64, c.byteBits%64 // the compiler then omits its check of each shift
	rest := v >> liveBits
	return entryUse{live: uint32(v & (1<<liveBits - 1)), needed: uint32(rest & (1<<byteBits - 1)), size: uint32(rest >> byteBits)}
}

// encode writes the record at an offset. u must fit.
func (c *entryChunk) encode(offset int, u entryUse) {
	v := (uint64(u.size)<<(c.byteBits%64)|uint64(u.needed))<<(c.liveBits%64) | uint64(u.live)
	record := c.records[offset:][:c.length]
	for i := range record {
		record[i] = byte(v)
		v >>= 8
	}
}

// write is put for a packed chunk.
func (c *entryChunk) write(index uint64, u entryUse) {
	bit := uint64(1) << (index % chunkEntries)
	if u.live>>c.liveBits != 0 || (u.needed|u.size)>>c.byteBits != 0 {
		uses := c.uses()
		uses[index%chunkEntries] = u
		c.live |= bit
		c.pack(&uses)
		return
	}
	offset := c.offset(index)
	if c.recorded&bit == 0 {
		var room [8]byte
		c.records = slices.Insert(c.records, offset, room[:c.length]...)
		c.recorded |= bit
	}
	c.encode(offset, u)
}

// uses returns the uses of the live entries.
func (c *entryChunk) uses() (uses entryUses) {
	for rest := c.live; rest != 0; rest &= rest - 1 {
		k := uint64(bits.TrailingZeros64(rest))
		uses[k] = c.get(k)
	}
	return uses
}

// pack gives c a record for each live entry. It does not keep uses. If a record would need more than 64 bits, the
// chunk is open afterwards. That takes an entry of megabytes, beside which an open chunk is small.
func (c *entryChunk) pack(uses *entryUses) {
	var live, bytes uint32
	for rest := c.live; rest != 0; rest &= rest - 1 {
		u := &uses[bits.TrailingZeros64(rest)]
		live |= u.live
		bytes |= u.needed | u.size
	}
	*c = entryChunk{number: c.number, live: c.live, recorded: c.live, liveBits: uint8(bits.Len32(live)), byteBits: uint8(bits.Len32(bytes))}
	c.length = (c.liveBits + 2*c.byteBits + 7) / 8
	if c.length > 8 {
		c.open = new(*uses)
		return
	}
	c.records = make([]byte, bits.OnesCount64(c.live)*int(c.length))
	offset := 0
	for rest := c.live; rest != 0; rest &= rest - 1 {
		c.encode(offset, uses[bits.TrailingZeros64(rest)])
		offset += int(c.length)
	}
}

// A chunk is packed again if at most one of wasteRatio records is live, unless its records have at most smallRecords bytes.
const (
	wasteRatio   = 8
	smallRecords = 32
)

// wasteful reports whether c is packed, and mostly has the records of dead entries.
func (c *entryChunk) wasteful() bool {
	return len(c.records) > smallRecords && bits.OnesCount64(c.live)*wasteRatio*int(c.length) <= len(c.records)
}

// repack packs c as tightly as its live entries allow.
func (c *entryChunk) repack() {
	uses := c.uses()
	c.pack(&uses)
}
