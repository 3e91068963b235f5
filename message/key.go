package message

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"
)

// Keys reads the keys of the messages of one batch: of last-value and map durables, and for
// the order by key.
type Keys struct {
	batch  Batch
	number int // of the field in the dictionary; -1 if no message has it
	field  bool
}

// Keys returns a reader of the batch's keys. They are the values of a field, or the messages'
// own keys if field is empty.
func (b Batch) Keys(field string) Keys {
	if field == "" {
		return Keys{batch: b}
	}
	return Keys{batch: b, number: b.dict.find(field), field: true}
}

// Key appends the key of message i to dst. It is empty if the message has none: the field is
// absent or empty, is longer than MaxNameLen, or is neither text, number, boolean nor time.
// Equal values have equal keys, whether they are texts or numbers. Key panics if i is not below Count.
func (k *Keys) Key(i int, dst []byte) []byte { return k.key(i, dst, false) }

// OrderKey is Key for the order by key, which stores no keys. So a text may have any length, and the
// field may also hold bytes.
func (k *Keys) OrderKey(i int, dst []byte) []byte { return k.key(i, dst, true) }

func (k *Keys) key(i int, dst []byte, order bool) []byte {
	if !k.field {
		if !k.batch.HasControl() {
			return dst
		}
		_, _, key := k.batch.Control(i)
		return append(dst, key...)
	}
	if k.number < 0 {
		return dst
	}
	for f := k.batch.Fields(i); f.Next(); {
		if f.Number() != k.number {
			continue
		}
		if order && (f.kind == KindString || f.kind == KindBytes) {
			return append(dst, f.raw...)
		}
		return f.appendKey(dst)
	}
	return dst
}

// Priority returns the field of message i as a priority level from 0 to highest. The field is a number, or a text with
// one. A fraction is cut off. Every other message has level 0.
func (k *Keys) Priority(i, highest int) int {
	if !k.field || k.number < 0 {
		return 0
	}
	var buf [32]byte
	key := k.key(i, buf[:0], false)
	if len(key) == 1 && key[0] >= '0' && key[0] <= '9' {
		return min(int(key[0]-'0'), highest)
	}
	if len(key) == 2 && key[0] >= '0' && key[0] <= '9' && key[1] >= '0' && key[1] <= '9' {
		return min(int(key[0]-'0')*10+int(key[1]-'0'), highest)
	}
	if n, err := strconv.ParseFloat(string(key), 64); err == nil && n >= 1 { // NaN is not
		return int(min(n, float64(highest)))
	}
	return 0
}

// appendKey appends the value of a field as a key.
func (f *FieldReader) appendKey(dst []byte) []byte {
	r := reader{b: f.raw}
	switch f.kind {
	case KindString:
		if len(f.raw) > MaxNameLen {
			return dst
		}
		return append(dst, f.raw...)
	case KindInt64:
		return strconv.AppendInt(dst, int64(r.uint64()), 10)
	case KindFloat64:
		return strconv.AppendFloat(dst, math.Float64frombits(r.uint64()), 'g', -1, 64)
	case KindBool:
		return strconv.AppendBool(dst, r.byte() != 0)
	case KindTime:
		sec := int64(r.uint64())
		if b := r.bytes(4); len(b) == 4 {
			return time.Unix(sec, int64(binary.LittleEndian.Uint32(b))).UTC().AppendFormat(dst, time.RFC3339Nano)
		}
	}
	return dst
}
