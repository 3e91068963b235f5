package message

import (
	"encoding/binary"
	"hash/crc32"
)

// AppendHollow appends to dst a copy of the encoded batch data in which only some messages have
// content. sel has their positions, as for [AppendSelection]. The other messages become empty, so
// every message keeps its position. The messages are not decoded.
//
// The copy is compressed as data is. Its head is also compressed if the directory of the empty
// messages would be a large part of it. Errors are those of AppendSelection.
func AppendHollow(dst, data []byte, sel []int) ([]byte, error) {
	x, err := hollowOut(data, sel)
	if err != nil {
		return dst, err
	}
	was := x.of.Header()
	how := Options{Head: was.HeadCompression, Body: was.BodyCompression}
	if empty := (x.header.Count - len(sel)) * stride(x.header.Flags); how.Head == CompressNone && 3*empty > x.header.Len() {
		how.Head = CompressS2
	}
	return x.appendTo(dst, how, 0), nil
}

// AppendBlanked is AppendHollow for a copy that must be as long as data. The copy is not
// compressed, and one of the empty messages gets zeros as its body. If the selected messages do
// not fit without compression, AppendBlanked appends data unchanged.
func AppendBlanked(dst, data []byte, sel []int) ([]byte, error) {
	x, err := hollowOut(data, sel)
	if err != nil {
		return dst, err
	}
	zeros := len(data) - x.header.Len()
	if zeros < 0 || len(sel) == x.header.Count {
		return append(dst, data...), nil
	}
	return x.appendTo(dst, Options{}, zeros), nil
}

// hollow is a verified batch, and the messages of it that keep their content.
type hollow struct {
	of     Batch
	bodies []byte
	sel    selection
	header BatchHeader // of an uncompressed copy, without the checksums
}

func hollowOut(data []byte, sel []int) (x hollow, err error) {
	if x.of, err = ParseBatch(data); err != nil {
		return x, err
	}
	if err := x.of.selects(sel); err != nil {
		return x, err
	}
	x.sel, x.header = sel, x.of.cutHeader(sel, x.of.HasControl())
	x.header.HeadLen += (x.of.count - len(sel)) * stride(x.header.Flags)
	x.header.Count = x.of.count
	x.bodies, err = x.of.bodies()
	return x, err
}

// appendTo appends the copy. The first empty message gets so many zeros as its body.
func (x *hollow) appendTo(dst []byte, how Options, zeros int) []byte {
	b, h, sel, le := &x.of, x.header, x.sel, binary.LittleEndian
	hasParts := h.Flags&FlagParts != 0
	head, bodies := make([]byte, 0, h.HeadLen), make([]byte, 0, h.BodyLen+zeros)
	partEnd := 0
	for i := range b.count {
		if len(sel) > 0 && sel[0] == i {
			start, end := b.bounds(i, b.stride-4)
			bodies, partEnd, sel = append(bodies, x.bodies[start:end]...), partEnd+len(b.part(i)), sel[1:]
		} else {
			bodies, zeros = bodies[:len(bodies)+zeros], 0
		}
		if hasParts {
			head = le.AppendUint32(head, uint32(partEnd))
		}
		head = le.AppendUint32(head, uint32(len(bodies)))
	}
	if hasParts {
		head = append(head, b.head[b.count*b.stride:b.partsAt]...)
		head = b.appendRuns(head, x.sel, b.head[b.partsAt:], 0)
	}
	at := len(dst)
	dst = append(dst, make([]byte, HeaderSize)...)
	dst, h.HeadCompression = appendCompressed(dst, head, how.Head)
	bodyAt := len(dst)
	dst, h.BodyCompression = appendCompressed(dst, bodies, how.Body)
	h.HeadRawLen, h.HeadLen, h.HeadCRC = len(head), bodyAt-at-HeaderSize, crc32.Checksum(dst[at+HeaderSize:bodyAt], castagnoli)
	h.BodyRawLen, h.BodyLen, h.BodyCRC = len(bodies), len(dst)-bodyAt, crc32.Checksum(dst[bodyAt:], castagnoli)
	h.put(dst[at:])
	return dst
}
