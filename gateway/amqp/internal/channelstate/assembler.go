package channelstate

import "github.com/perdure/perdure/internal/amqp/wire"

// Assembler checks the order of a channel's frames: a publish is a method, a header, and frames with as many bytes as the header says.
// The zero Assembler expects a method.
type Assembler struct {
	expected byte // the type of the next frame; 0 for a method
	left     uint64
}

var frameNames = map[byte]string{0: "method frame", wire.FrameMethod: "method frame", wire.FrameHeader: "content header", wire.FrameBody: "content body"}

// Open reports whether a publish lacks frames.
func (a *Assembler) Open() bool { return a.expected != 0 }

// Expect returns an error unless a frame may come now. It needs only the head, so the caller asks before it reads the payload.
func (a *Assembler) Expect(h wire.Head) error {
	switch {
	case h.Type != max(a.expected, wire.FrameMethod):
		return wire.Errorf(wire.UnexpectedFrame, "expected %s, got %s instead", frameNames[a.expected], frameNames[h.Type])
	case h.Type == wire.FrameBody && uint64(h.Size) > a.left:
		return wire.Errorf(wire.FrameError, "a content body has %d bytes, but its header leaves room for %d", h.Size, a.left)
	}
	return nil
}

// Publish takes the method basic.publish.
func (a *Assembler) Publish() { a.expected = wire.FrameHeader }

// Header takes the size of the body from a content header.
func (a *Assembler) Header(size uint64) {
	a.expected, a.left = wire.FrameBody, size
	a.Body(0)
}

// Body takes the size of a frame that Expect has allowed.
func (a *Assembler) Body(size uint32) {
	if a.left -= uint64(size); a.left == 0 {
		a.expected = 0
	}
}
