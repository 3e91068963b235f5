package recycle_test

import (
	"bytes"
	"testing"

	"github.com/perdure/perdure/internal/recycle"
)

func TestGetReturnsWhatWasAskedFor(t *testing.T) {
	for _, n := range []int{0, 1, 20 << 10, 20<<10 + 1, 40 << 10, 40<<10 + 1, 64 << 10, 300 << 10, 1280 << 10, 1280<<10 + 1, 5 << 20} {
		b, lent := recycle.Get(n)
		if len(b) != n || cap(b) != n {
			t.Errorf("asked for %d bytes, got %d with room for %d", n, len(b), cap(b))
		}
		if recycled := n > 20<<10 && n <= 1280<<10; recycled != (lent != nil) {
			t.Errorf("%d bytes: they can be given back: %t, want %t", n, lent != nil, recycled)
		}
	}
}

// TestBuffersDoNotOverlap keeps several buffers of one size while it borrows and releases others.
func TestBuffersDoNotOverlap(t *testing.T) {
	type held struct {
		memory []byte
		lent   *recycle.Buffer
		mark   byte
	}
	var all []held
	for mark := range byte(100) {
		b, lent := recycle.Get(64 << 10)
		for i := range b {
			b[i] = mark
		}
		all = append(all, held{b, lent, mark})
		if mark%3 == 0 {
			all[0].lent.Release()
			all = all[1:]
		}
	}
	for _, h := range all {
		if !bytes.Equal(h.memory, bytes.Repeat([]byte{h.mark}, len(h.memory))) {
			t.Errorf("buffer %d was overwritten while it was lent", h.mark)
		}
	}
}

// A slice of any capacity may be given, and none comes back for a size that it cannot hold.
func TestTakeAndGive(t *testing.T) {
	const smallest, largest, steps = 20 << 10, 1280 << 10, 8
	for _, n := range []int{0, 1, smallest, smallest + 1, 1<<16 - 1, 1 << 16, 1<<20 + 1, largest, largest + 1} {
		recycle.Give(make([]byte, n))
		for range 2 {
			b := recycle.Take(n)
			if len(b) != 0 || cap(b) != recycle.Size(n) || cap(b) < n || cap(b) > n+n/steps {
				t.Errorf("Take(%d) has the length %d and the capacity %d", n, len(b), cap(b))
			}
			recycle.Give(b)
		}
	}
}
