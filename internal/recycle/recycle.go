// Package recycle provides reusable buffers for batches and frames, so that bulk
// traffic uses a few buffers again and again. The first use of new memory can cost
// more than all the work that is done with it.
//
// If a buffer is not released, that costs one allocation and nothing else: the
// garbage collector frees it. Never read a buffer after releasing it, because
// another borrower may have it by then. Builds with the race detector overwrite
// released buffers, so that tests find such a reader.
package recycle

import (
	"math/bits"
	"sync"

	"github.com/bytedance/gopkg/lang/dirtmake"
)

const (
	smallest = 20 << 10 // buffers up to this size are not worth recycling
	largest  = 1280 << 10
	// steps is the number of buffer sizes between a power of two and the next. So at most an
	// eighth of a buffer is unused, which matters to borrowers that keep their buffers.
	steps = 8
)

var pools [steps * 8]sync.Pool // of *Buffer

// round returns the class of buffers for n bytes, and their size.
func round(n int) (class, size int) {
	step := bits.Len(uint(n-1)) - 1 // of the power of two below
	part := (n - 1) >> (step - 3)   // steps to 2*steps-1: the size is one part more
	return (step-14)*steps + part - steps, (part + 1) << (step - 3)
}

// Buffer is memory that was borrowed with Get.
type Buffer struct {
	memory []byte
	class  int
}

// Get returns n bytes with undefined content, and the buffer to which they belong.
// The buffer is nil if the size is not worth recycling.
func Get(n int) ([]byte, *Buffer) {
	if !Pooled(n) {
		return dirtmake.Bytes(n, n), nil
	}
	class, size := round(n)
	b, ok := pools[class].Get().(*Buffer)
	if !ok {
		b = &Buffer{dirtmake.Bytes(size, size), class}
	}
	return b.memory[:n:n], b
}

// Release takes the memory back. It must be called at most once for each Get.
func (b *Buffer) Release() {
	if overwrites {
		for i := range b.memory {
			b.memory[i] = 0xdb
		}
	}
	pools[b.class].Put(b)
}

// Overwrite makes every build overwrite released buffers. Tests call it before they start anything.
func Overwrite() { overwrites = true }

// Pooled reports whether buffers of n bytes are worth recycling.
func Pooled(n int) bool { return n > smallest && n <= largest }

// Size returns how much memory a buffer for n bytes takes.
func Size(n int) int {
	if Pooled(n) {
		_, n = round(n)
	}
	return n
}

// Take is Get for a borrower that keeps only a slice. The result is empty, and its capacity is Size(n).
func Take(n int) []byte {
	memory, _ := Get(Size(n))
	return memory[:0]
}

// Give releases a slice up to its capacity, all of which must belong to the caller. It ignores a capacity that no pool has.
func Give(memory []byte) {
	if n := cap(memory); Pooled(n) && Size(n) == n {
		class, _ := round(n)
		(&Buffer{memory[:n], class}).Release()
	}
}
