package wire

import (
	"cmp"
	"iter"
	"slices"
)

// MaxDepth limits how deeply tables and arrays nest. The outermost table has depth 1.
const MaxDepth = 32

// Table is the encoded fields of a table, without their length. The empty string has no fields.
// The methods stop at the first malformed field.
type Table string

// Field is a named value.
type Field struct {
	Name  string
	Value Value
}

// NewTable encodes fields. Their names have at most MaxShort bytes.
func NewTable(fields ...Field) Table {
	c := coder{writes: true}
	for i := range fields {
		c.short(&fields[i].Name)
		fields[i].Value.walk(&c)
	}
	return Table(c.out)
}

// All yields the fields in their order.
func (t Table) All() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for c := (coder{in: string(t)}); c.in != ""; {
			var f Field
			c.text(&f.Name, 1)
			if f.Value.walk(&c); c.bad || !yield(f.Name, f.Value) {
				return
			}
		}
	}
}

// Fields returns the fields in their order.
func (t Table) Fields() (fields []Field) {
	for name, v := range t.All() {
		fields = append(fields, Field{name, v})
	}
	return fields
}

// Get returns the first value with a name. It returns a Value of Kind 0 if the table lacks the name.
func (t Table) Get(name string) Value {
	for n, v := range t.All() {
		if n == name {
			return v
		}
	}
	return Value{}
}

// Without returns the table without the fields of these names.
func (t Table) Without(names ...string) Table {
	return NewTable(slices.DeleteFunc(t.Fields(), func(f Field) bool { return slices.Contains(names, f.Name) })...)
}

// With returns the table with these fields at its end, in place of those with their names.
func (t Table) With(fields ...Field) Table {
	kept := slices.DeleteFunc(t.Fields(), func(f Field) bool {
		return slices.ContainsFunc(fields, func(g Field) bool { return g.Name == f.Name })
	})
	return NewTable(append(kept, fields...)...)
}

// Sorted returns the table with its fields in the order of their names.
func (t Table) Sorted() Table {
	fields := t.Fields()
	slices.SortStableFunc(fields, func(a, b Field) int { return cmp.Compare(a.Name, b.Name) })
	return NewTable(fields...)
}

// Valid reports whether the table is well-formed at all depths, and no deeper than MaxDepth.
func (t Table) Valid() bool { return Nested(t).valid(MaxDepth) }

func (v Value) valid(depth int) bool {
	if v.Kind != KindTable && v.Kind != KindArray {
		return true
	}
	c := coder{in: v.Raw}
	for depth > 0 && c.in != "" {
		var item Value
		if v.Kind == KindTable {
			c.text(new(string), 1)
		}
		if item.walk(&c); c.bad || !item.valid(depth-1) {
			return false
		}
	}
	return depth > 0
}
