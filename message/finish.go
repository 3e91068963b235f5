package message

import (
	"hash/crc32"

	"github.com/perdure/perdure/internal/recycle"
)

// The builder leaves room before the bodies, so that it can write the head there once
// the head is known. It estimates the room from the previous batches.
const (
	minFront = 256
	maxFront = 64 << 10
)

// largeBody is the size from which a body gets recycled memory. The client gives that back when the batch is stored.
const largeBody = 32 << 10

// Finish returns the batch that AppendTo would append, and empties the builder.
// Without compression it copies nothing: it completes the batch in the memory to
// which Add has copied the bodies.
//
// The returned batch is a part of the returned memory, which no longer belongs to
// the builder. Pass as next the memory that the builder uses instead: nil, or the
// memory of an earlier batch that is no longer read. An empty builder returns no
// batch, and next as memory.
func (b *Builder) Finish(opts Options, next []byte) (batch, memory []byte) {
	if len(b.bodyEnds) == 0 {
		return nil, next
	}
	size := min(len(b.bodies), MaxBatchSize)
	b.usual, b.last = min(b.last, size), size // the smaller one, since a single large message is not usual
	head := b.Size() - len(b.bodies)
	if opts != (Options{}) || head > b.at {
		if head > b.at {
			b.front = min(max(b.front, head+head/4), maxFront)
		}
		batch = b.AppendTo(next[:0], opts)
		b.Reset()
		return batch, batch[:0]
	}
	memory = b.memory[:0]
	end := b.at + len(b.bodies)
	batch = b.memory[b.at-head : end : end]
	h := b.header()
	b.appendHead(batch[HeaderSize:HeaderSize:head])
	h.HeadRawLen, h.HeadLen, h.BodyLen = head-HeaderSize, head-HeaderSize, len(b.bodies)
	h.HeadCRC = crc32.Checksum(batch[HeaderSize:head], castagnoli)
	h.BodyCRC = crc32.Checksum(b.bodies, castagnoli)
	h.put(batch)
	b.memory = next
	b.Reset()
	return batch, memory
}

// lay makes memory the one that the builder fills.
func (b *Builder) lay(memory []byte) {
	b.at = max(b.front, minFront)
	if cap(memory) < b.at {
		b.memory, b.bodies, b.at = nil, nil, 0
		return
	}
	b.memory = memory[:cap(memory)]
	b.bodies = b.memory[b.at:b.at]
}

// growBodies moves the bodies to memory that has room for n bytes more, and for
// a batch a little larger than usual.
func (b *Builder) growBodies(n int) {
	bodies := b.bodies
	room := max(len(bodies)+n, 2*cap(bodies), b.usual+b.usual/16)
	if n < largeBody {
		b.lay(make([]byte, max(b.front, minFront)+room))
	} else {
		head := b.Size() - len(bodies) + 8 // with this message; Finish would copy the bodies behind a head that does not fit
		b.front = min(max(b.front, head), maxFront)
		b.lay(recycle.Take(max(b.front, minFront) + room))
	}
	b.bodies = append(b.bodies, bodies...)
}
