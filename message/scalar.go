package message

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// scalar is a value as operators see it: a string, a number or a boolean. Equal values are ==.
// The zero scalar stands for NaN and for all other kinds of fields. No matcher can name it.
type scalar struct {
	number
	text string // if the kind is KindString
}

// number is a scalar without its text. A whole number that fits has the kind KindInt64, also if it was
// written as a float. So each number has one form.
type number struct {
	kind Kind
	bits int64 // the integer, the bits of the float, or 1 for true
}

// intBound is the lowest float above all int64. Its negative is the lowest int64.
const intBound = 1 << 63

func floatNumber(f float64) number {
	switch {
	case math.IsNaN(f):
		return number{}
	case f >= -intBound && f < intBound && f == math.Trunc(f):
		return number{KindInt64, int64(f)}
	}
	return number{KindFloat64, int64(math.Float64bits(f))}
}

// scalarOf returns the value of a field. It shares the bytes of a string.
func scalarOf(kind Kind, raw []byte) (v scalar) {
	switch {
	case kind == KindString:
		v.kind, v.text = kind, text(raw)
	case kind == KindInt64 && len(raw) == 8:
		v.number = number{kind, int64(binary.LittleEndian.Uint64(raw))}
	case kind == KindFloat64 && len(raw) == 8:
		v.number = floatNumber(math.Float64frombits(binary.LittleEndian.Uint64(raw)))
	case kind == KindBool && len(raw) == 1:
		v.number = number{kind, int64(min(raw[0], 1))}
	}
	return v
}

func (n number) numeric() bool { return n.kind == KindInt64 || n.kind == KindFloat64 }

func (n number) float() float64 { return math.Float64frombits(uint64(n.bits)) }

// compare orders two numeric values exactly, also integers that no float can hold.
func (n number) compare(o number) int {
	switch {
	case n.kind == KindInt64 && o.kind == KindInt64:
		return cmp.Compare(n.bits, o.bits)
	case n.kind == o.kind:
		return cmp.Compare(n.float(), o.float())
	case n.kind == KindFloat64:
		return -o.compare(n)
	}
	// The float is beyond all integers, or lies between two of them.
	if f := o.float(); f >= intBound || f >= -intBound && n.bits <= int64(math.Floor(f)) {
		return -1
	}
	return 1
}

// compareScalars is the order of canonical lists: strings, numbers, booleans.
func compareScalars(a, b scalar) int {
	if a.numeric() && b.numeric() {
		return a.compare(b.number)
	}
	if a.kind == KindString && b.kind == KindString {
		return strings.Compare(a.text, b.text)
	}
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.bits, b.bits))
}

func parseScalar(p *scanner) (v scalar, err error) {
	switch c := p.space(); {
	case c == '"':
		v.kind = KindString
		v.text, err = shortText(p)
	case beginsNumber(c):
		v.number, err = parseNumber(p)
	case p.word("true"):
		v.number = number{KindBool, 1}
	case p.word("false"):
		v.kind = KindBool
	default:
		err = p.fail(p.pos, nil, "expected a string, a number, true or false, found %s", p.found())
	}
	return v, err
}

func parseNumber(p *scanner) (number, error) {
	if !beginsNumber(p.space()) {
		return number{}, p.fail(p.pos, nil, "expected a number, found %s", p.found())
	}
	at := p.pos
	lit, _, err := p.number()
	if err != nil {
		return number{}, err
	}
	if n, err := strconv.ParseInt(lit, 10, 64); err == nil {
		return number{KindInt64, n}, nil
	}
	f, err := strconv.ParseFloat(lit, 64)
	if err != nil {
		return number{}, p.fail(at, ErrValue, "%.40s is too large for a float of 64 bits", lit)
	}
	return floatNumber(f), nil
}

func appendScalar(dst []byte, v scalar) []byte {
	switch v.kind {
	case KindString:
		return appendQuoted(dst, v.text)
	case KindInt64:
		return strconv.AppendInt(dst, v.bits, 10)
	case KindFloat64:
		return appendFloat(dst, v.float())
	}
	return strconv.AppendBool(dst, v.bits != 0)
}
