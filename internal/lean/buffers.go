package lean

import (
	"math/bits"
	"sync"
)

// The sizes of pooled buffers are powers of two. Package mem does not pool those of 1 KiB and less.
const (
	smallestShift = 11
	smallest      = 1 << smallestShift
	sizeClasses   = 8
)

// pool implements [google.golang.org/grpc/mem.BufferPool]. A buffer is less than twice as large as asked, or the smallest.
type pool [sizeClasses]sync.Pool

var buffers = new(pool)

func classOf(size int) int { return bits.Len(uint(max(size, smallest)-1)) - smallestShift }

// Get returns a buffer of n bytes with undefined content.
func (p *pool) Get(n int) *[]byte {
	class := classOf(n)
	if class < sizeClasses {
		if b, ok := p[class].Get().(*[]byte); ok {
			*b = (*b)[:n]
			return b
		}
	}
	b := make([]byte, n, smallest<<class)
	return &b
}

// Put takes back a result of Get, or nil.
func (p *pool) Put(b *[]byte) {
	if b != nil && classOf(cap(*b)) < sizeClasses {
		p[classOf(cap(*b))].Put(b)
	}
}

// buffer collects bytes in pooled memory. The zero value is empty, and holds none.
type buffer struct {
	b      []byte
	memory *[]byte
}

// grow makes room for n more bytes.
func (b *buffer) grow(n int) {
	if n += len(b.b); n > cap(b.b) {
		larger := buffers.Get(n)
		b.b = append((*larger)[:0], b.b...)
		buffers.Put(b.memory)
		b.memory = larger
	}
}

func (b *buffer) add(p []byte) {
	b.grow(len(p))
	b.b = append(b.b, p...)
}

// Write implements [io.Writer]. It never fails, so the errors of a framer and an encoder that write here are ignored.
func (b *buffer) Write(p []byte) (int, error) {
	b.add(p)
	return len(p), nil
}

// take returns the content, and leaves b empty.
func (b *buffer) take() (content buffer) {
	content, *b = *b, buffer{}
	return content
}

func (b *buffer) free() { buffers.Put(b.take().memory) }
