package client

import "github.com/perdure/perdure/message"

// compressionOf returns the compression that a store asks for. This client ignores one that it does not know.
func compressionOf(asked uint32) message.Compression {
	if asked > uint32(message.CompressZstd) {
		return message.CompressNone
	}
	return message.Compression(asked)
}

// encoding returns the options of a batch. delayed has the positions of its messages with a delay.
func encoding(how message.Compression, delayed []int) message.Options {
	if len(delayed) > 0 {
		return message.Options{Body: how} // the times are set in place, in the head
	}
	return message.Options{Head: how, Body: how}
}
