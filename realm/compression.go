package realm

import "github.com/perdure/perdure/message"

// Compression is how a store asks its publishers to compress.
type Compression = message.Compression

// compressionWords are in the order of [message.Compression], whose values begin at 0.
var compressionWords = []string{"none", "s2", "zstd"}

// compressionForm shows the key compression of a store or a virtual host.
var compressionForm = scalar(decoder.compression, unlessZero(message.Compression.String), message.Compression.String).since("compression")

func (d decoder) compression(how *message.Compression) reader {
	return func(n *node, path string) {
		which := *how + 1
		choice(d, &which, compressionWords)(n, path)
		*how = which - 1
	}
}

func (c checker) compression(path string, how message.Compression) {
	c.choice(join(path, "compression"), uint8(how)+1, compressionWords)
}
