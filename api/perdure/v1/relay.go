package perdurepb

import "google.golang.org/grpc/mem"

const (
	// RelayedPrefix begins the method of a call that the receiving server relays.
	RelayedPrefix = "/perdure.v1.Relayed"
	// RelayTo is the metadata that names the server to which a call is relayed.
	RelayTo = "perdure-relay-to"
)

// RawFrame carries a message from one stream to another. Codec neither decodes nor copies
// it. A frame that was received must be sent once, or released.
type RawFrame struct{ data mem.BufferSlice }

// Release gives back the memory of a frame that is not sent.
func (f *RawFrame) Release() {
	f.data.Free()
	f.data = nil
}

// Len returns the bytes of a frame that was received.
func (f *RawFrame) Len() int { return f.data.Len() }

// Left returns a channel that is closed when the frame has been written or released. A send returns much earlier.
func (f *RawFrame) Left() <-chan struct{} {
	left := make(signalPool)
	last := make([]byte, 0, 2<<10) // gRPC returns no smaller buffer to its pool
	f.data = append(f.data, mem.NewBuffer(&last, left))
	return left
}

// signalPool is closed when it gets its only buffer back.
type signalPool chan struct{}

// Get implements [mem.BufferPool].
func (signalPool) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements [mem.BufferPool].
func (p signalPool) Put(*[]byte) { close(p) }

// receive takes its own reference to data, because gRPC frees data afterwards.
func (f *RawFrame) receive(data mem.BufferSlice) {
	data.Ref()
	f.data = append(mem.BufferSlice(nil), data...)
}

// take hands the memory over to gRPC, which frees it when it is sent.
func (f *RawFrame) take() mem.BufferSlice {
	data := f.data
	f.data = nil
	return data
}
