package client

import "github.com/perdure/perdure/message"

// compressionOf returns the options that a store asks for. This client ignores a compression that it does not know.
func compressionOf(asked uint32) message.Options {
	if asked == uint32(message.CompressNone) || asked > uint32(message.CompressZstd) {
		return message.Options{}
	}
	how := message.Compression(asked)
	return message.Options{Head: how, Body: how, Bounded: true}
}

// compressionAt returns the options of a publisher at a store.
func (c *publisherConfig) compressionAt(asked uint32) message.Options {
	if c.compresses {
		return message.Options{Head: c.compression, Body: c.compression}
	}
	return compressionOf(asked)
}

// encoding returns the options of one batch. delayed has the positions of its messages with a delay.
func encoding(o message.Options, delayed []int) message.Options {
	if len(delayed) > 0 {
		o.Head = message.CompressNone // the times are set in place
	}
	return o
}
