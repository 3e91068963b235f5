package amqp

import (
	"net"
	"slices"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/recycle"
)

// A copy of a large body in the output would cost time, and as much memory again.
//
// So the output only notes where the large parts of a delivery belong, and the socket gets them from the subscription's batch.
// The channel keeps that batch until await has returned.
//
// For example, a body of 200 KiB has two frames. The socket gets five pieces: all up to the first part, that part,
// the eight bytes between the parts, the second part, and the end of its frame.
type splice struct {
	at   int // in the output's frames
	part []byte
}

const (
	// leastSplice is the size from which a part of a body is not copied. With TLS, each piece costs a system call.
	leastSplice = 32 << 10
	// deliveryOverhead is at least what the method and the header of a delivery take, beside their texts.
	deliveryOverhead = 64
)

// appendContent is [wire.AppendContent] within the function that deliver calls.
func (o *output) appendContent(dst []byte, number uint16, properties string, body []byte, frameMax int) []byte {
	return wire.AppendContentWith(dst, number, properties, body, frameMax, func(dst, part []byte) []byte {
		if len(part) < leastSplice {
			return append(dst, part...)
		}
		o.mu.splices = append(o.mu.splices, splice{len(dst), part})
		o.mu.added += uint64(len(part))
		return dst
	})
}

// growFor returns the frames of an output with room for the deliveries of a consumer. It may release their old memory.
func growFor(frames []byte, consumer string, messages []vhost.Message, frameMax int) []byte {
	copied := func(part int) int {
		if part < leastSplice {
			return wire.Overhead + part
		}
		return wire.Overhead
	}
	size, full := len(frames), frameMax-wire.Overhead
	for i := range messages {
		m := &messages[i]
		size += deliveryOverhead + len(consumer) + len(m.Exchange) + len(m.Key) + len(m.Encoded)
		size += len(m.Body)/full*copied(full) + copied(len(m.Body)%full)
	}
	if size <= cap(frames) || !recycle.Pooled(size) {
		return slices.Grow(frames, size-len(frames))
	}
	larger := append(recycle.Take(size), frames...)
	recycle.Give(frames)
	return larger
}

// appendPieces appends frames and their splices in the order in which the socket gets them.
func appendPieces(pieces net.Buffers, frames []byte, splices []splice) net.Buffers {
	from := 0
	for _, s := range splices {
		pieces = append(pieces, frames[from:s.at], s.part)
		from = s.at
	}
	return append(pieces, frames[from:])
}

// writeSome writes up to writeStep bytes, and returns the remaining pieces. A socket without TLS takes them in one system call.
func (c *connection) writeSome(pieces net.Buffers) (rest net.Buffers, n int, err error) {
	whole, size := 0, 0
	for c.tcp != nil && whole < len(pieces) && size+len(pieces[whole]) <= writeStep {
		size += len(pieces[whole])
		whole++
	}
	if whole > 1 {
		step := append(net.Buffers(nil), pieces[:whole]...) // WriteTo consumes it
		written, err := step.WriteTo(c.tcp)
		return pieces[whole:], int(written), err
	}
	n, err = c.socket.Write(pieces[0][:min(len(pieces[0]), writeStep)])
	if n == len(pieces[0]) {
		return pieces[1:], n, err
	}
	pieces[0] = pieces[0][n:]
	return pieces, n, err
}
