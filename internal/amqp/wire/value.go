package wire

import (
	"iter"
	"math"
	"strconv"
	"strings"
	"time"
)

// Kind is the type tag of a value. Integers have the tags b, B, s, u, I, i, l and L.
type Kind byte

// The kinds that have a name here.
const (
	KindBool    Kind = 't'
	KindLong    Kind = 'l'
	KindFloat   Kind = 'f'
	KindDouble  Kind = 'd'
	KindDecimal Kind = 'D'
	KindString  Kind = 'S'
	KindBytes   Kind = 'x'
	KindTime    Kind = 'T'
	KindArray   Kind = 'A'
	KindTable   Kind = 'F'
	KindVoid    Kind = 'V'
)

// sized stands for the size of a value that begins with its length.
const sized = -1

// kinds has the size of each kind, and the name by which RabbitMQ's errors call it.
var kinds = [256]struct {
	size int8
	name string
}{
	't': {1, "bool"}, 'b': {1, "byte"}, 'B': {1, "unsignedbyte"}, 's': {2, "short"}, 'u': {2, "unsignedshort"}, 'I': {4, "signedint"}, 'i': {4, "unsignedint"},
	'l': {8, "long"}, 'L': {8, "long"}, 'f': {4, "float"}, 'd': {8, "double"}, 'D': {5, "decimal"}, 'T': {8, "timestamp"}, 'V': {0, "void"},
	'S': {sized, "longstr"}, 'x': {sized, "binary"}, 'A': {sized, "array"}, 'F': {sized, "table"},
}

// String returns the name of the kind, such as longstr.
func (k Kind) String() string { return kinds[k].name }

// Value is a value of a table or an array. The zero Value stands for none.
type Value struct {
	Kind Kind
	Raw  string // as it is encoded, without a length
}

func (v *Value) walk(c *coder) {
	number(c, &v.Kind, 1)
	switch k := &kinds[v.Kind]; {
	case k.name == "":
		c.bad, c.in = true, ""
	case k.size == sized:
		c.text(&v.Raw, 4)
	case c.writes:
		c.out = append(c.out, v.Raw...)
	default:
		v.Raw = c.take(uint64(k.size))
	}
}

func fixed(k Kind, n uint64) Value {
	return Value{k, string(appendUnsigned(make([]byte, 0, 8), n, int(kinds[k].size)))}
}

// String returns a text as a value.
func String(s string) Value { return Value{KindString, s} }

// Int returns a number as a value of 64 bits.
func Int(n int64) Value { return fixed(KindLong, uint64(n)) }

// Float returns a number as a value of 64 bits.
func Float(f float64) Value { return fixed(KindDouble, math.Float64bits(f)) }

// Time returns a time as a value, in whole seconds.
func Time(t time.Time) Value { return fixed(KindTime, uint64(t.Unix())) }

// Nested returns a table as a value.
func Nested(t Table) Value { return Value{KindTable, string(t)} }

// Bool returns a boolean as a value.
func Bool(b bool) Value {
	if b {
		return Value{KindBool, "\x01"}
	}
	return Value{KindBool, "\x00"}
}

// Array returns values as one.
func Array(items ...Value) Value {
	c := coder{writes: true}
	for i := range items {
		items[i].walk(&c)
	}
	return Value{KindArray, string(c.out)}
}

// Strings returns texts as an array.
func Strings(texts ...string) Value {
	items := make([]Value, len(texts))
	for i, s := range texts {
		items[i] = String(s)
	}
	return Array(items...)
}

// Text returns a string. It reports false for another kind.
func (v Value) Text() (string, bool) {
	if v.Kind != KindString {
		return "", false
	}
	return v.Raw, true
}

// True reports whether the value is the boolean true.
func (v Value) True() bool { return v.Kind == KindBool && v.Raw != "\x00" }

// Int returns an integer of any width. It reports false for another kind.
func (v Value) Int() (int64, bool) {
	switch n := int64(unsigned(v.Raw[:min(len(v.Raw), 8)])); v.Kind {
	case 'b', 's', 'I', 'l', 'L':
		unused := 64 - 8*len(v.Raw)
		return n << unused >> unused, true
	case 'B', 'u', 'i':
		return n, true
	}
	return 0, false
}

// Float returns a floating-point number of either width. It reports false for another kind.
func (v Value) Float() (float64, bool) {
	switch v.Kind {
	case KindFloat:
		return float64(math.Float32frombits(uint32(unsigned(v.Raw)))), true
	case KindDouble:
		return math.Float64frombits(unsigned(v.Raw)), true
	}
	return 0, false
}

// Time returns a timestamp. It reports false for another kind.
func (v Value) Time() (time.Time, bool) {
	if v.Kind != KindTime {
		return time.Time{}, false
	}
	return time.Unix(int64(unsigned(v.Raw)), 0).UTC(), true
}

// Table returns a nested table, or an empty one for another kind.
func (v Value) Table() Table {
	if v.Kind != KindTable {
		return ""
	}
	return Table(v.Raw)
}

// Items yields the values of an array, and none for another kind.
func (v Value) Items() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for c := (coder{in: v.Raw}); v.Kind == KindArray && c.in != ""; {
			var item Value
			if item.walk(&c); c.bad || !yield(item) {
				return
			}
		}
	}
}

// Texts returns the strings of an array. It leaves out values of other kinds.
func (v Value) Texts() (texts []string) {
	for item := range v.Items() {
		if s, ok := item.Text(); ok {
			texts = append(texts, s)
		}
	}
	return texts
}

// Plain returns the value in its widest kind, and bytes as a string. So values that mean the same are equal.
func (v Value) Plain() Value {
	if n, ok := v.Int(); ok {
		return Int(n)
	}
	if f, ok := v.Float(); ok {
		return Float(f)
	}
	switch v.Kind {
	case KindBytes:
		return String(v.Raw)
	case KindBool:
		return Bool(v.True())
	}
	return v
}

// String returns the value for people. It shows at most MaxDepth levels, because nobody has checked the depth of a stored value.
func (v Value) String() string { return v.format(MaxDepth) }

func (v Value) format(depth int) string {
	if depth < 0 {
		return "..."
	}
	if n, ok := v.Int(); ok {
		return strconv.FormatInt(n, 10)
	}
	if f, ok := v.Float(); ok {
		return strconv.FormatFloat(f, 'g', -1, 64)
	}
	if t, ok := v.Time(); ok {
		return t.Format(time.RFC3339)
	}
	var parts []string
	switch v.Kind {
	case KindString, KindBytes:
		return v.Raw
	case KindBool:
		return strconv.FormatBool(v.True())
	case KindDecimal:
		return strconv.Itoa(int(int32(unsigned(v.Raw[1:])))) + "e-" + strconv.Itoa(int(v.Raw[0]))
	case KindArray:
		for item := range v.Items() {
			parts = append(parts, item.format(depth-1))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case KindTable:
		for name, item := range v.Table().All() {
			parts = append(parts, name+": "+item.format(depth-1))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return "none"
}
