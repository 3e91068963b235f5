package amqpapi

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// object is a JSON object. It is no struct, because a request chooses and sorts by the names of members.
type object []member

// member is left out if its value is nil.
type member struct {
	name  string
	value any
}

// optional leaves out a zero value.
func optional[T comparable](v T) any {
	var zero T
	if v == zero {
		return nil
	}
	return v
}

// at returns the value at a path with dots, or nil.
func (o object) at(path string) any {
	name, rest, deeper := strings.Cut(path, ".")
	for _, m := range o {
		if m.name == name && deeper {
			return membersOf(m.value).at(rest)
		} else if m.name == name {
			return m.value
		}
	}
	return nil
}

// membersOf returns the members of an object or a table.
func membersOf(value any) object {
	o, _ := value.(object)
	if t, ok := value.(wire.Table); ok {
		for name, v := range t.All() {
			o = append(o, member{name, v})
		}
	}
	return o
}

// only returns the members at some paths. Without paths, it returns all.
func (o object) only(paths []string) (kept object) {
	if len(paths) == 0 {
		return o
	}
	for _, m := range o {
		var below []string
		for _, path := range paths {
			if name, rest, deeper := strings.Cut(path, "."); deeper && name == m.name {
				below = append(below, rest)
			}
		}
		if slices.Contains(paths, m.name) {
			kept = append(kept, m)
		} else if len(below) > 0 {
			kept = append(kept, member{m.name, membersOf(m.value).only(below)})
		}
	}
	return kept
}

func appendJSON(dst []byte, value any) []byte {
	switch v := value.(type) {
	case object:
		dst = append(dst, '{')
		for _, m := range v {
			if m.value != nil {
				dst = append(appendText(dst, m.name), ':')
				dst = append(appendJSON(dst, m.value), ',')
			}
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), '}')
	case []object:
		dst = append(dst, '[')
		for _, item := range v {
			dst = append(appendJSON(dst, item), ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), ']')
	case string:
		return appendText(dst, v)
	case bool:
		return strconv.AppendBool(dst, v)
	case int:
		return strconv.AppendInt(dst, int64(v), 10)
	case uint64:
		return strconv.AppendUint(dst, v, 10)
	case float64:
		return strconv.AppendFloat(dst, v, 'f', 3, 64)
	case wire.Table:
		return amqpview.AppendJSON(dst, wire.Nested(v))
	case wire.Value:
		return amqpview.AppendJSON(dst, v)
	}
	text, _ := httpjson.Marshal(value) // answers have only plain values
	return append(dst, text...)
}

func appendText(dst []byte, text string) []byte {
	return message.AppendText(dst, strings.ToValidUTF8(text, "\uFFFD"))
}
