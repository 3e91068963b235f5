package lean

import (
	"encoding/binary"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/internal/fifo"
)

// message is an encoded message with its prefix: head, and then tail or parts. The zero value has no bytes.
type message struct {
	head, tail []byte
	scratch    *[]byte         // pooled; head may lie in it
	parts      mem.BufferSlice // only if it needs several frames, and so goes through an outbox
}

// encode returns a message that the caller must send.
func (o *Options) encode(m any, most int) (e message, err error) {
	e.scratch = buffers.Get(prefixLen)
	if e.head, e.tail, err = o.Append(*e.scratch, m); err != nil {
		return message{}, status.Errorf(codes.Internal, "error while marshaling: %v", err)
	}
	n := e.size() - prefixLen
	if n > most {
		return message{}, status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", n, most)
	}
	e.head[0] = 0
	binary.BigEndian.PutUint32(e.head[1:], uint32(n))
	return e, nil
}

// adopt is encode for buffers that have an encoded message. It copies a small one, which could pin much more memory than it has bytes.
func adopt(parts mem.BufferSlice) (e message) {
	n := parts.Len()
	e.scratch = buffers.Get(prefixLen)
	e.head = binary.BigEndian.AppendUint32(append((*e.scratch)[:0], 0), uint32(n))
	if n >= leastAdopted {
		e.parts = parts
		return e
	}
	e.head = slices.Grow(e.head, n)[:prefixLen+n]
	parts.CopyTo(e.head[prefixLen:])
	parts.Free()
	return e
}

func (e *message) size() int { return len(e.head) + len(e.tail) + e.parts.Len() }

func (e *message) appendTo(b []byte) []byte { return append(append(b, e.head...), e.tail...) }

// outbox has the bytes that a stream could not frame yet.
type outbox struct {
	pieces fifo.Queue[piece]
	size   int
}

// piece is a part of a message. If its stream ends early, the garbage collector frees it.
type piece struct {
	rest   []byte
	memory mem.Buffer // to free after the last byte, or nil
}

// add adds a message. It does not use the scratch afterwards.
func (o *outbox) add(e *message) {
	head := e.head
	if len(head) <= smallest { // a longer one has outgrown the scratch
		head = slices.Clone(head)
	}
	for _, b := range [...][]byte{head, e.tail} {
		if len(b) > 0 {
			o.pieces.Push(piece{rest: b})
		}
	}
	for _, part := range e.parts {
		if part.Len() > 0 {
			o.pieces.Push(piece{part.ReadOnlyData(), part})
		}
	}
	o.size += e.size()
}

// moveTo moves the first n bytes.
func (o *outbox) moveTo(dst *buffer, n int) {
	for o.size -= n; n > 0; {
		first := &o.pieces.All()[0]
		k := min(n, len(first.rest))
		dst.add(first.rest[:k])
		n, first.rest = n-k, first.rest[k:]
		if len(first.rest) > 0 {
			continue
		}
		if memory := o.pieces.Pop().memory; memory != nil {
			memory.Free()
		}
	}
	if o.size == 0 && cap(o.pieces.All()) > longQueue {
		*o = outbox{}
	}
}

// inbox has the bytes that a stream has received and not read. It allocates only for bytes that have arrived, and small
// frames share a chunk. So it never holds much more memory than bytes.
type inbox struct {
	chunks fifo.Queue[chunk]
	size   int
	long   bool          // chunks has reached longQueue
	parts  [6]mem.Buffer // for the result of take; a batch of usual size fits
}

type chunk struct {
	memory mem.Buffer
	filled []byte // its capacity is all of memory
	read   int
}

// add takes pooled data over.
func (in *inbox) add(data *[]byte) {
	b := *data
	in.size += len(b)
	if all := in.chunks.All(); len(all) > 0 {
		if last := &all[len(all)-1]; len(b) <= cap(last.filled)-len(last.filled) {
			last.filled = append(last.filled, b...)
			buffers.Put(data)
			return
		}
		if all[0].read == len(all[0].filled) {
			in.chunks.Pop().memory.Free()
		}
	}
	*data = b[:cap(b)]
	in.chunks.Push(chunk{memory: mem.NewBuffer(data, buffers), filled: b})
	in.long = in.long || in.chunks.Len() >= longQueue
}

// copyTo moves the next bytes to dst. They must be there.
func (in *inbox) copyTo(dst []byte) {
	for len(dst) > 0 {
		first := &in.chunks.All()[0]
		n := copy(dst, first.filled[first.read:])
		dst = dst[n:]
		in.skip(first, n)
	}
}

// take returns the next n bytes, which must be there. The caller frees them. It may keep the buffers, but not the slice.
func (in *inbox) take(n int) mem.BufferSlice {
	parts := in.parts[:0]
	for n > 0 {
		first := &in.chunks.All()[0]
		k := min(n, len(first.filled)-first.read)
		parts, n = append(parts, first.memory.Slice(first.read, first.read+k)), n-k
		in.skip(first, k)
	}
	return parts
}

// skip counts n bytes of the first chunk as read. A small last chunk stays for the next frames. Otherwise each tiny
// message that a caller keeps would pin a chunk of its own.
func (in *inbox) skip(first *chunk, n int) {
	in.size -= n
	if first.read += n; first.read == len(first.filled) && (in.chunks.Len() > 1 || cap(first.filled) > smallest) {
		in.chunks.Pop().memory.Free()
	}
	if in.size == 0 && in.long {
		in.drop()
	}
}

// drop frees all memory of the inbox.
func (in *inbox) drop() {
	for in.chunks.Len() > 0 {
		in.chunks.Pop().memory.Free()
	}
	in.chunks, in.size, in.long = fifo.Queue[chunk]{}, 0, false
}
