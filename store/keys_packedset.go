package store

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// packedSet is an ordered set of strings. It packs neighbours into chunks, without the bytes with which
// they all begin. So a member takes little memory, and the garbage collector has no pointer to follow
// for it. The zero value is empty.
type packedSet struct {
	chunks any // see chunksOf
	len    int
	top    []byte // no member is above it
	buf    []byte // for unpack
}

// packedChunk has the members from a string on, up to the next chunk.
type packedChunk struct {
	from string
	skip int    // all members begin with so many bytes of from
	data []byte // the rest of each member, ascending, as putText writes it
}

// chunkRef is a chunk in the tree. Its head decides most comparisons without a look at other memory.
type chunkRef struct {
	head  uint64 // the first 8 bytes of from
	from  string
	chunk *packedChunk
}

func refTo(from string, c *packedChunk) chunkRef {
	var head [8]byte
	copy(head[:], from)
	return chunkRef{binary.BigEndian.Uint64(head[:]), from, c}
}

func (a chunkRef) less(b chunkRef) bool {
	return a.head < b.head || a.head == b.head && a.from < b.from
}

// A chunk splits above chunkMost bytes, and joins the one before it below chunkLeast.
const (
	chunkMost  = 512
	chunkLeast = chunkMost / 4
)

// cutText returns the first text of sound data, and the bytes after it.
func cutText(data []byte) (text, rest []byte) {
	n, used := uint64(data[0]), 1
	if n >= 0x80 {
		n, used = binary.Uvarint(data)
	}
	return data[used : used+int(n)], data[used+int(n):]
}

// chunk returns the chunk to which x belongs, or nil if the set never had a member.
func (s *packedSet) chunk(x string) (found *packedChunk) {
	if s.chunks != nil {
		chunksOf(s).Descend(refTo(x, nil), func(r chunkRef) bool {
			found = r.chunk
			return false
		})
	}
	return found
}

// seek returns the bytes of x in its chunk. If x is no member, both results are the place for it.
func (c *packedChunk) seek(x string) (at, end int) {
	x, begins := strings.CutPrefix(x, c.from[:c.skip])
	for data := c.data; begins && len(data) > 0; {
		text, rest := cutText(data)
		// The first byte decides most comparisons.
		if (len(text) == 0 || x == "" || text[0] >= x[0]) && string(text) >= x {
			if at = len(c.data) - len(data); string(text) != x {
				return at, at
			}
			return at, len(c.data) - len(rest)
		}
		data = rest
	}
	return len(c.data), len(c.data)
}

// add adds x, unless it is a member.
func (s *packedSet) add(x string) {
	c := s.chunk(x)
	if c == nil {
		c, s.chunks = new(packedChunk), btree.NewBTreeGOptions(chunkRef.less, btree.Options{NoLocks: true})
		chunksOf(s).Set(refTo("", c))
	}
	at := len(c.data)
	if x > string(s.top) { // keys often come in order
		s.top = append(s.top[:0], x...)
	} else if from, end := c.seek(x); from == end {
		at = from
	} else {
		return
	}
	s.len++
	rest, begins := strings.CutPrefix(x, c.from[:c.skip])
	if !begins {
		s.pack(c, putText(s.unpack(c), x))
		return
	}
	var room [64]byte
	if c.replace(at, at, putText(room[:0], rest)); len(c.data) > chunkMost {
		s.pack(c, s.unpack(c))
	}
}

// remove removes x, if it is a member.
func (s *packedSet) remove(x string) {
	c := s.chunk(x)
	if c == nil {
		return
	}
	at, end := c.seek(x)
	if at == end {
		return
	}
	c.replace(at, end, nil)
	s.len--
	if len(c.data) < chunkLeast && c.from != "" {
		chunksOf(s).Delete(refTo(c.from, c))
		before := s.chunk(c.from)
		s.pack(before, s.unpack(before, c))
	}
}

// replace replaces bytes of the chunk. It keeps the unused memory below a third.
func (c *packedChunk) replace(at, end int, with []byte) {
	if n := len(c.data) - (end - at) + len(with); n > cap(c.data) || n < cap(c.data)*2/3 {
		c.data = append(append(append(make([]byte, 0, n+n/4), c.data[:at]...), with...), c.data[end:]...)
		return
	}
	c.data = slices.Replace(c.data, at, end, with...)
}

// unpack returns the whole members of chunks, as putText writes them. They are valid until the next call.
func (s *packedSet) unpack(chunks ...*packedChunk) []byte {
	s.buf = s.buf[:0]
	for _, c := range chunks {
		for data := c.data; len(data) > 0; {
			var text []byte
			text, data = cutText(data)
			s.buf = append(append(putInts(s.buf, uint64(c.skip+len(text))), c.from[:c.skip]...), text...)
		}
	}
	return s.buf
}

// pack makes whole members the content of c. If they are too many, new chunks get some of them.
func (s *packedSet) pack(c *packedChunk, members []byte) {
	var last []byte
	n, half := 0, 0 // half is where the member in the middle begins, or the second one
	for rest := members; len(rest) > 0; n++ {
		if at := len(members) - len(rest); n == 1 || at <= len(members)/2 {
			half = at
		}
		last, rest = cutText(rest)
	}
	for c.skip = 0; c.skip < min(len(c.from), len(last)) && c.from[c.skip] == last[c.skip]; {
		c.skip++
	}
	size := len(members) - n*c.skip
	if size > chunkMost && n > 1 {
		first, _ := cutText(members[half:])
		next := &packedChunk{from: string(first)}
		chunksOf(s).Set(refTo(next.from, next))
		s.pack(c, members[:half])
		s.pack(next, members[half:])
		return
	}
	for c.data = make([]byte, 0, size); len(members) > 0; {
		last, members = cutText(members)
		c.data = append(putInts(c.data, uint64(len(last)-c.skip)), last[c.skip:]...)
	}
}

// ascend yields the members from x on, until yield returns false. A member is valid during the call.
// The set must not change meanwhile.
func (s *packedSet) ascend(x string, yield func(member []byte) bool) {
	first := s.chunk(x)
	if first == nil {
		return
	}
	at, _ := first.seek(x)
	var member []byte
	chunksOf(s).Ascend(refTo(first.from, first), func(r chunkRef) bool {
		c := r.chunk
		member = append(member[:0], c.from[:c.skip]...)
		for data := c.data[at:]; len(data) > 0; {
			var text []byte
			text, data = cutText(data)
			if member = append(member[:c.skip], text...); !yield(member) {
				return false
			}
		}
		at = 0
		return true
	})
}

// chunksOf returns the chunks of a set that has some. The first one is from "". The field hides their type, as a [tree] does.
func chunksOf(s *packedSet) *btree.BTreeG[chunkRef] { return s.chunks.(*btree.BTreeG[chunkRef]) }
