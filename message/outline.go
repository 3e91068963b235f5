package message

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Outline says where the sections of an uncompressed batch lie. With it, a caller reads one
// message without the rest of the batch. Its size does not depend on the number of messages.
// It shares no bytes with the batch, and is safe for concurrent use.
type Outline struct {
	dict                   dictionary
	count, stride          int
	partsAt, bodiesAt, end int  // in the encoded batch
	bare                   bool // no message has fields, headers or a TTL
}

// Outline returns the outline of b, or nil if a section of b is compressed.
func (b Batch) Outline() *Outline {
	h := b.Header()
	if h.HeadCompression != CompressNone || h.BodyCompression != CompressNone {
		return nil
	}
	return &Outline{
		dict: dictionary{b: bytes.Clone(b.dict.b), names: b.dict.names}, count: b.count, stride: b.stride,
		partsAt: HeaderSize + b.partsAt, bodiesAt: HeaderSize + h.HeadLen, end: h.Len(),
		bare: b.dict.names == 0 && h.EarliestDeadline == 0,
	}
}

// NameBytes returns how much memory the outline needs beyond its fixed size.
func (o *Outline) NameBytes() int { return len(o.dict.b) }

// DirectoryEnd returns where the directory ends in the batch. Each call of Value reads from it.
func (o *Outline) DirectoryEnd() int { return HeaderSize + o.count*o.stride }

// Value returns a Batch whose only message is message i. That Batch can be matched and
// decoded, but it has no encoded bytes and no header. If no message of the outlined batch
// has fields, headers or a TTL, Value saves a read and omits key and deliver-at.
//
// read returns the bytes [from, to) of the outlined batch, and must verify them. The result
// shares them. Errors are those of read, or wrap ErrRange or ErrCorrupt.
func (o *Outline) Value(i int, read func(from, to int) ([]byte, error)) (Batch, error) {
	if uint(i) >= uint(o.count) {
		return Batch{}, fmt.Errorf("%w: %d of %d", ErrRange, i, o.count)
	}
	first := max(i-1, 0) // a message begins where the previous one ends
	ends, err := read(HeaderSize+first*o.stride, HeaderSize+(i+1)*o.stride)
	if err != nil {
		return Batch{}, err
	}
	directory := Batch{head: ends, stride: o.stride}
	piece := func(column, sectionAt, sectionEnd int) ([]byte, error) {
		from, to := directory.bounds(i-first, column)
		if from < 0 || from > to || to > sectionEnd-sectionAt {
			return nil, corruptf("the directory places message %d outside its section", i)
		}
		if from == to {
			return nil, nil
		}
		return read(sectionAt+from, sectionAt+to)
	}
	var part []byte
	if !o.bare {
		if part, err = piece(0, o.partsAt, o.bodiesAt); err != nil {
			return Batch{}, err
		}
	}
	body, err := piece(o.stride-4, o.bodiesAt, o.end)
	if err != nil {
		return Batch{}, err
	}
	n := stride(FlagParts)
	head := make([]byte, n, n+len(part))
	binary.LittleEndian.PutUint32(head, uint32(len(part)))
	binary.LittleEndian.PutUint32(head[4:], uint32(len(body)))
	return Batch{head: append(head, part...), body: body, count: 1, dict: o.dict, partsAt: n, stride: n, hasParts: len(part) > 0}, nil
}
