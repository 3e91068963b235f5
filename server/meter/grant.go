package meter

import "fmt"

// Grant is the memory that a handler has reserved for stored messages.
//
// One stored message can be loaded for any number of callers at once, and the handler often learns its size only on the way.
//
// Invariant: each function that loads a message for a client takes a Grant, and calls Check before it allocates. Only a [Feed] makes
// a Grant that covers a large message.
//
// Example: a get finds a value of 8 MB, so Check fails. The Feed reserves the 8 MB, and calls the handler again.
type Grant struct{ bytes int64 }

// Large reports whether so many bytes need a reservation. Fewer are part of what a stream costs.
func Large(bytes int64) bool { return bytes > stride }

// Bytes returns how much the grant has reserved.
func (g Grant) Bytes() int64 { return g.bytes }

// Check returns [NeedsRoom] if so many bytes are large, and much more than the grant has.
func (g Grant) Check(bytes int) error {
	if Large(int64(bytes)) && int64(bytes) > g.bytes+g.bytes/4 {
		return NeedsRoom(bytes)
	}
	return nil
}

// NeedsRoom is the size of data that its [Grant] does not cover. A handler returns it to its [Feed], and never to a client.
type NeedsRoom int64

func (n NeedsRoom) Error() string {
	return fmt.Sprintf("the messages need room for %d bytes", int64(n))
}
