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
	part, body, err := o.message(i, !o.bare, read)
	if err != nil {
		return Batch{}, err
	}
	n := stride(FlagParts)
	head := make([]byte, n, n+len(part))
	binary.LittleEndian.PutUint32(head, uint32(len(part)))
	binary.LittleEndian.PutUint32(head[4:], uint32(len(body)))
	return Batch{head: append(head, part...), body: body, count: 1, dict: o.dict, partsAt: n, stride: n, hasParts: len(part) > 0}, nil
}

// AppendSelection is the function AppendSelection for the outlined batch. It reads only the selected messages.
// read and the errors are as in Value.
func (o *Outline) AppendSelection(dst []byte, sel []int, read func(from, to int) ([]byte, error)) ([]byte, error) {
	if err := (&Batch{count: o.count}).selects(sel); err != nil {
		return dst, err
	}
	le := binary.LittleEndian
	b := Batch{count: len(sel), dict: o.dict, stride: stride(FlagParts), hasParts: true}
	var parts []byte
	all := make([]int, len(sel))
	for k, i := range sel {
		part, body, err := o.message(i, o.stride == b.stride, read)
		if err != nil {
			return dst, err
		}
		parts, b.body, all[k] = append(parts, part...), append(b.body, body...), k
		b.head = le.AppendUint32(le.AppendUint32(b.head, uint32(len(parts))), uint32(len(b.body)))
	}
	b.head = append(le.AppendUint16(b.head, uint16(o.dict.names)), o.dict.b...)
	b.partsAt, b.head = len(b.head), append(b.head, parts...)
	return b.appendCut(dst, all, true)
}

// AppendSpread is AppendSelection with at most three reads, which also cover the messages between the selected ones.
func (o *Outline) AppendSpread(dst []byte, sel []int, read func(from, to int) ([]byte, error)) ([]byte, error) {
	if err := (&Batch{count: o.count}).selects(sel); err != nil {
		return dst, err
	}
	type piece struct {
		at    int
		bytes []byte
	}
	first, last := max(sel[0]-1, 0), sel[len(sel)-1]
	ends, err := read(HeaderSize+first*o.stride, HeaderSize+(last+1)*o.stride)
	if err != nil {
		return dst, err
	}
	pieces, directory := []piece{{HeaderSize + first*o.stride, ends}}, Batch{head: ends, stride: o.stride}
	for _, s := range []struct{ column, at, end int }{{0, o.partsAt, o.bodiesAt}, {o.stride - 4, o.bodiesAt, o.end}} {
		from, _ := directory.bounds(sel[0]-first, s.column)
		if _, to := directory.bounds(last-first, s.column); from >= 0 && from < to && to <= s.end-s.at {
			bytes, err := read(s.at+from, s.at+to)
			if err != nil {
				return dst, err
			}
			pieces = append(pieces, piece{s.at + from, bytes})
		}
	}
	return o.AppendSelection(dst, sel, func(from, to int) ([]byte, error) {
		for _, p := range pieces {
			if from >= p.at && to <= p.at+len(p.bytes) {
				return p.bytes[from-p.at : to-p.at], nil
			}
		}
		return read(from, to) // the directory does not ascend
	})
}

// message reads the body of message i, and its part if withPart is set.
func (o *Outline) message(i int, withPart bool, read func(from, to int) ([]byte, error)) (part, body []byte, err error) {
	first := max(i-1, 0) // a message begins where the previous one ends
	ends, err := read(HeaderSize+first*o.stride, HeaderSize+(i+1)*o.stride)
	if err != nil {
		return nil, nil, err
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
	if withPart {
		if part, err = piece(0, o.partsAt, o.bodiesAt); err != nil {
			return nil, nil, err
		}
	}
	body, err = piece(o.stride-4, o.bodiesAt, o.end)
	return part, body, err
}
