package perdurepb

import (
	"google.golang.org/grpc/mem"

	"github.com/perdure/perdure/internal/recycle"
)

// BatchFront is how many bytes there are at least before the batch in the memory
// of a PublishFrame.
const BatchFront = 128

// mostFront is that number for a large batch. The leader puts acknowledgements there, and so need not copy the batch behind them.
const mostFront = 1 << 10

// PublishFrame receives PublishRequests: Codec decodes into it as into the message.
// After Take the frame can receive the next request, and the batch of the last one
// stays valid.
type PublishFrame struct {
	PublishRequest
	memory []byte
	buffer *recycle.Buffer
}

// Take hands over the memory that ends with the batch. The caller may also write to
// the bytes before the batch, of which there are at least BatchFront. By calling
// release, the caller promises that nobody reads the memory any more. If release is
// not called, that costs one allocation and nothing else.
//
// Both results are nil if the batch was not the last field of its frame. release is
// also nil if the memory is too small to be worth reusing.
func (f *PublishFrame) Take() (memory []byte, release func()) {
	memory, buffer := f.memory, f.buffer
	f.memory, f.buffer = nil, nil
	if buffer != nil {
		release = buffer.Release
	}
	return memory, release
}

func (f *PublishFrame) receive(data mem.BufferSlice) error {
	f.memory, f.buffer = nil, nil
	front := max(BatchFront, min(data.Len()/64, mostFront))
	memory, buffer := recycle.Get(front + data.Len())
	b := memory[front:]
	data.CopyTo(b)
	if !f.decode(b) {
		return unmarshal(b, &f.PublishRequest)
	}
	if n := len(f.Batch); n > 0 && &f.Batch[n-1] == &b[len(b)-1] {
		f.memory, f.buffer = memory, buffer
	}
	return nil
}
