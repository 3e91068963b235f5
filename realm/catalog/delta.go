package catalog

import "encoding/binary"

// A delta builds a page from another one, its base. It is the length of the page, and then steps. Each
// step has a number of new bytes, these bytes, and the offset and length of bytes to copy from the
// base. All numbers are varints. Deltas are replicated state, so deltaOf must never give other bytes.

const (
	// deltaBlock is the length of the pieces of a base that deltaOf looks for.
	deltaBlock = 32
	// maxPage is above the length of every page.
	maxPage = 1 << 28
)

// deltaOf returns a delta that builds page from base. Its time is linear in both.
func deltaOf(base, page []byte) []byte {
	blocks := make(map[[deltaBlock]byte]int, len(base)/deltaBlock) // the first offset of each
	for at := len(base) - len(base)%deltaBlock - deltaBlock; at >= 0; at -= deltaBlock {
		blocks[[deltaBlock]byte(base[at:])] = at
	}
	delta := binary.AppendUvarint(nil, uint64(len(page)))
	step := func(fresh []byte, from, n int) {
		delta = append(binary.AppendUvarint(delta, uint64(len(fresh))), fresh...)
		delta = binary.AppendUvarint(binary.AppendUvarint(delta, uint64(from)), uint64(n))
	}
	done := 0
	for at := 0; at+deltaBlock <= len(page); {
		from, ok := blocks[[deltaBlock]byte(page[at:])]
		if !ok {
			at++
			continue
		}
		for at > done && from > 0 && page[at-1] == base[from-1] {
			at, from = at-1, from-1
		}
		n := deltaBlock
		for at+n < len(page) && from+n < len(base) && page[at+n] == base[from+n] {
			n++
		}
		step(page[done:at], from, n)
		at += n
		done = at
	}
	step(page[done:], 0, 0)
	return delta
}

// applyDelta returns the page that a delta builds from base, or nil if they do not fit together.
func applyDelta(base, delta []byte) []byte {
	damaged := false
	number := func(most int) int {
		n, width := binary.Uvarint(delta)
		if width <= 0 || n > uint64(most) {
			damaged = true
			return 0
		}
		delta = delta[width:]
		return int(n)
	}
	size := number(maxPage)
	page := make([]byte, 0, size)
	for len(delta) > 0 && !damaged {
		fresh := number(size - len(page))
		if fresh > len(delta) {
			return nil
		}
		page, delta = append(page, delta[:fresh]...), delta[fresh:]
		from := number(len(base))
		n := number(min(len(base)-from, size-len(page)))
		page = append(page, base[from:from+n]...)
	}
	if damaged || len(page) != size {
		return nil
	}
	return page
}
