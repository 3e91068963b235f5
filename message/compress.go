package message

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/perdure/perdure/internal/lazy"
)

// Compression is the way in which a section of a batch is compressed. The numbers
// are part of the format.
type Compression uint8

const (
	CompressNone Compression = 0
	CompressS2   Compression = 1 // fast: an S2 block
	CompressZstd Compression = 2 // small: one zstd frame

	maxCompression = CompressZstd
)

// minCompress is the size below which a section is not worth compressing.
const minCompress = 256

// String returns none, s2 or zstd.
func (c Compression) String() string {
	switch c {
	case CompressNone:
		return "none"
	case CompressS2:
		return "s2"
	case CompressZstd:
		return "zstd"
	}
	return fmt.Sprintf("compression %d", uint8(c))
}

// ParseCompression parses none, s2 or zstd.
func ParseCompression(s string) (Compression, error) {
	for c := CompressNone; c <= maxCompression; c++ {
		if s == c.String() {
			return c, nil
		}
	}
	return 0, fmt.Errorf("%w: compression %.40q is not none, s2 or zstd", ErrValue, s)
}

// zstdCoders is how many batches zstd encodes at once, and how many it decodes. The library uses its encoders in rotation, and each
// keeps 4 MiB. So their number must not follow the processors of the host, which say nothing about a container's memory.
const zstdCoders = 4

// zstd coders are large. In these modes they are safe for concurrent use and start no
// goroutines, so the process has one of each.
var (
	zstdEncoder = lazy.Value(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil,
			zstd.WithEncoderConcurrency(zstdCoders),
			zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithEncoderCRC(false), // the batch has its own
			zstd.WithSingleSegment(true),
			zstd.WithLowerEncoderMem(true))
		if err != nil {
			panic(fmt.Sprintf("message: zstd encoder: %v", err)) // only for bad options
		}
		e.EncodeAll(nil, nil) // makes its channel
		return e
	})
	zstdDecoder = lazy.Value(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil,
			zstd.WithDecoderConcurrency(zstdCoders),
			zstd.WithDecoderMaxMemory(MaxEncodedSize),
			zstd.WithDecodeAllCapLimit(true), // never more than was announced
			zstd.WithDecoderLowmem(true))
		if err != nil {
			panic(fmt.Sprintf("message: zstd decoder: %v", err)) // only for bad options
		}
		return d
	})
)

// appendCompressed appends src to dst, compressed if that makes it smaller,
// and returns how it is stored.
func appendCompressed(dst, src []byte, c Compression) ([]byte, Compression) {
	if len(src) < minCompress {
		c = CompressNone
	}
	at := len(dst)
	switch c {
	case CompressS2:
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(src)))
		out := s2.Encode(dst[at:cap(dst)], src)
		dst = dst[:at+len(out)]
	case CompressZstd:
		dst = zstdEncoder().EncodeAll(src, dst)
	}
	if c == CompressNone || len(dst)-at >= len(src) {
		return append(dst[:at], src...), CompressNone
	}
	return dst, c
}

// boundedTimes is how many times smaller a section may become with Options.Bounded.
const boundedTimes = 8

// The header of a frame that decoders of zstd skip: a magic number, and the length of the rest.
const skippableMagic, skippableHeader = 0x184D2A50, 8

// appendSection is appendCompressed within the bound of the options.
func (o Options) appendSection(dst, src []byte, c Compression) ([]byte, Compression) {
	at, least := len(dst), len(src)/boundedTimes
	dst, c = appendCompressed(dst, src, c)
	if o.Bounded && c == CompressS2 && len(dst)-at < least { // a block of S2 has no padding
		dst, c = appendCompressed(dst[:at], src, CompressZstd)
	}
	lacking := least - (len(dst) - at)
	if !o.Bounded || lacking <= 0 {
		return dst, c
	}
	padding := max(0, lacking-skippableHeader)
	dst = binary.LittleEndian.AppendUint32(dst, skippableMagic)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(padding))
	return append(dst, make([]byte, padding)...), c
}

// decompress returns the raw bytes of a section. It allocates rawLen bytes,
// which the header check has bounded, and only after the compressed data has
// announced the same length.
func decompress(src []byte, c Compression, rawLen int) ([]byte, error) {
	switch c {
	case CompressNone:
		return src, nil
	case CompressS2:
		if n, err := s2.DecodedLen(src); err != nil || n != rawLen {
			return nil, corruptf("s2 section does not announce its %d bytes", rawLen)
		}
		out, err := s2.Decode(make([]byte, rawLen), src)
		if err != nil || len(out) != rawLen {
			return nil, corruptf("s2 section does not decompress: %v", err)
		}
		return out, nil
	case CompressZstd:
		var frame zstd.Header
		if err := frame.Decode(src); err != nil || frame.Skippable || !frame.HasFCS || frame.FrameContentSize != uint64(rawLen) {
			return nil, corruptf("zstd section does not announce its %d bytes", rawLen)
		}
		out, err := zstdDecoder().DecodeAll(src, make([]byte, 0, rawLen))
		if err != nil || len(out) != rawLen {
			return nil, corruptf("zstd section does not decompress: %v", err)
		}
		return out, nil
	}
	return nil, fmt.Errorf("%w: %v", ErrVersion, c)
}

// lazyBody is the uncompressed body section of a batch that was stored compressed.
// Servers mostly pass such batches on, so it is decompressed only when a body is
// read.
type lazyBody struct {
	once   sync.Once
	stored []byte
	how    Compression
	rawLen int
	raw    []byte
	err    error
}

func (l *lazyBody) bytes() ([]byte, error) {
	l.once.Do(func() { l.raw, l.err = decompress(l.stored, l.how, l.rawLen) })
	return l.raw, l.err
}

// Uncompressed returns an encoded batch with the same messages and no compression. That is data itself if it has none.
// Errors wrap those of ParseBatch.
func Uncompressed(data []byte) ([]byte, error) {
	h, err := ParseHeader(data)
	if err != nil || h.HeadCompression == CompressNone && h.BodyCompression == CompressNone {
		return data, err
	}
	b, err := ParseBatch(data)
	if err != nil {
		return nil, err
	}
	bodies, err := b.bodies()
	if err != nil {
		return nil, err
	}
	h.HeadCompression, h.HeadLen, h.HeadCRC = CompressNone, len(b.head), crc32.Checksum(b.head, castagnoli)
	h.BodyCompression, h.BodyLen, h.BodyCRC = CompressNone, len(bodies), crc32.Checksum(bodies, castagnoli)
	out := slices.Concat(data[:HeaderSize], b.head, bodies)
	h.put(out)
	return out, nil
}
