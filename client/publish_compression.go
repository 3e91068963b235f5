package client

import "github.com/perdure/perdure/message"

// compressionOf returns the compression that a store asks for. This client ignores one that it does not know.
func compressionOf(asked uint32) message.Compression {
	if asked > uint32(message.CompressZstd) {
		return message.CompressNone
	}
	return message.Compression(asked)
}

// compressionAt returns the compression of a publisher at a store.
func (c *publisherConfig) compressionAt(asked uint32) message.Compression {
	if c.compresses {
		return c.compression
	}
	return compressionOf(asked)
}

// encoding returns the options of one batch. delayed has the positions of its messages with a delay.
// Only a compression that the program has chosen may shrink a batch without a bound.
func encoding(how message.Compression, chosen bool, delayed []int) message.Options {
	o := message.Options{Head: how, Body: how, Bounded: !chosen && how != message.CompressNone}
	if len(delayed) > 0 {
		o.Head = message.CompressNone // the times are set in place
	}
	return o
}
