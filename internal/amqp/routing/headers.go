package routing

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// filter is a binding of an exchange of the type headers.
type filter struct {
	any    bool // one field suffices
	fields []wire.Field
}

// ValidMatch reports whether the argument x-match of a binding is missing, or has a known value.
func ValidMatch(args wire.Table) bool {
	v := args.Get("x-match")
	mode, _ := v.Text()
	return v.Kind == 0 || slices.Contains([]string{"all", "any", "all-with-x", "any-with-x"}, mode)
}

func newFilter(args wire.Table) filter {
	mode, _ := args.Get("x-match").Text()
	f := filter{any: strings.HasPrefix(mode, "any")}
	for name, v := range args.All() {
		if name != "x-match" && (!strings.HasPrefix(name, "x-") || strings.HasSuffix(mode, "-with-x")) {
			f.fields = append(f.fields, wire.Field{Name: name, Value: v.Plain()})
		}
	}
	f.fields = slices.Clone(f.fields) // without the spare capacity
	return f
}

func plainValues(headers wire.Table) map[string]wire.Value {
	values := map[string]wire.Value{}
	for name, v := range headers.All() {
		values[name] = v.Plain()
	}
	return values
}

// accepts reports whether the headers match. A field without a value asks only that the header is there.
func (f filter) accepts(headers map[string]wire.Value) bool {
	for _, want := range f.fields {
		got, ok := headers[want.Name]
		if matches := ok && (want.Value.Kind == wire.KindVoid || got == want.Value); matches == f.any {
			return f.any
		}
	}
	return !f.any
}
