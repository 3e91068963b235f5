package realm

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A table has the keys of one kind of mapping. Parse, Schema, Format, Marshal, Diff and Uses all
// follow it. The tables are in keys.go, and the forms of their values in keyforms.go.
//
// Several generic functions forbid inlining. Go would otherwise compile their closures again for each key and each type.

// reader reads a node of a document. path names the node in problems.
type reader = func(n *node, path string)

// form is how documents and plans show a value of type V.
type form[V any] struct {
	read func(decoder, *V) reader
	// write returns the canonical text, or "" to leave the key out. A value that has lines of its own
	// begins with a line feed.
	write func(*V) string
	// compare records a difference. It is nil if Diff compares the values itself.
	compare func(d *differ, key string, old, new *V)
	// uses notes where the value needs one of LaterKeys. It is nil if every release reads all values.
	uses func(u *usage, key string, v *V)
}

// keyRow is a key of the mapping that describes a T.
type keyRow[T any] struct {
	name string
	form[T]
	take func(to, from *T) // copies the value; only rules need it
}

// keyOf returns the row of a key. field returns where a T keeps its value.
//
//go:noinline
func keyOf[T, V any](name string, f form[V], field func(*T) *V) keyRow[T] {
	k := keyRow[T]{name: name, take: func(to, from *T) { *field(to) = *field(from) }}
	k.read = func(d decoder, x *T) reader { return f.read(d, field(x)) }
	k.write = func(x *T) string { return f.write(field(x)) }
	if f.compare != nil {
		k.compare = func(d *differ, key string, old, new *T) { f.compare(d, key, field(old), field(new)) }
	}
	if f.uses != nil {
		k.uses = func(u *usage, key string, x *T) { f.uses(u, key, field(x)) }
	}
	return k
}

// keyTable has the keys of a mapping, in the order of the documentation.
type keyTable[T any] []keyRow[T]

// embedded returns the keys of a field whose keys stand beside those of its owner.
func embedded[T, V any](keys keyTable[V], field func(*T) *V) (rows keyTable[T]) {
	for _, k := range keys {
		rows = append(rows, keyOf(k.name, k.form, field))
	}
	return rows
}

// leading returns the table with the named keys in front.
func (t keyTable[T]) leading(names ...string) (rows keyTable[T]) {
	for _, name := range names {
		rows = append(rows, t[slices.IndexFunc(t, func(k keyRow[T]) bool { return k.name == name })])
	}
	return append(rows, t.without(names...)...)
}

// without returns the table without the named keys.
//
//go:noinline
func (t keyTable[T]) without(names ...string) keyTable[T] {
	return slices.DeleteFunc(slices.Clone(t), func(k keyRow[T]) bool { return slices.Contains(names, k.name) })
}

//go:noinline
func (t keyTable[T]) names() []string { return textsOf(t, func(k keyRow[T]) string { return k.name }) }

// An effect says what the change of a key does to stored messages, or "" if it does nothing.
type effect[T any] func(d *differ, old, new *T) (what string, deletes bool)

// causing returns the row of a key whose change may have an effect that also depends on other keys.
//
//go:noinline
func (k keyRow[T]) causing(effect effect[T]) keyRow[T] {
	compare := k.compare
	k.compare = func(d *differ, key string, old, new *T) {
		n := len(d.details)
		if compare(d, key, old, new); len(d.details) == n {
			return
		}
		if what, deletes := effect(d, old, new); what != "" {
			d.details[n] += " (" + what + ")"
			d.destroys = d.destroys || deletes
		}
	}
	return k
}

// fields returns the readers that fill x.
//
//go:noinline
func (t keyTable[T]) fields(d decoder, x *T) []field {
	fields := make([]field, len(t))
	for i, k := range t {
		fields[i] = field{k.name, k.read(d, x)}
	}
	return fields
}

//go:noinline
func (t keyTable[T]) read(d decoder, x *T) reader {
	return func(n *node, path string) { d.mapping(n, path, t.fields(d, x)...) }
}

// entries returns the keys that x has, each with its value.
func (t keyTable[T]) entries(x *T) (entries []string) {
	for _, k := range t {
		if value := k.write(x); strings.HasPrefix(value, "\n") {
			entries = append(entries, k.name+":"+indented(value))
		} else if value != "" {
			entries = append(entries, k.name+": "+value)
		}
	}
	return entries
}

// indented moves all lines but the first to the right.
func indented(lines string) string { return strings.ReplaceAll(lines, "\n", "\n  ") }

// inLines writes x with a line for each key.
func (t keyTable[T]) inLines(x *T) string { return strings.Join(t.entries(x), "\n") }

// inBraces writes x in one line.
func (t keyTable[T]) inBraces(x *T) string { return "{" + strings.Join(t.entries(x), ", ") + "}" }

// compare records the keys that differ.
func (t keyTable[T]) compare(d *differ, old, new *T) {
	if reflect.DeepEqual(old, new) {
		return // most elements stay, and showing their values is costly
	}
	for _, k := range t {
		if k.compare != nil {
			k.compare(d, k.name, old, new)
		}
	}
}

// uses notes where x needs one of LaterKeys.
func (t keyTable[T]) uses(u *usage, x *T) {
	for _, k := range t {
		if k.uses != nil {
			k.uses(u, k.name, x)
		}
	}
}

// usage collects the places at which a definition needs one of LaterKeys.
type usage struct {
	later  string
	source *source
	paths  []string
	within []step // the way to the present mapping. Few places need their path, and building one is costly
}

// step is a key, and an index if its value is a list. Otherwise index is -1.
type step struct {
	key   string
	index int
}

// usesBelow notes where x, which a step leads to, needs one of LaterKeys.
//
//go:noinline
func (t keyTable[T]) usesBelow(u *usage, s step, x *T) {
	u.within = append(u.within, s)
	t.uses(u, x)
	u.within = u.within[:len(u.within)-1]
}

// path returns the path of a key of the present mapping.
func (u *usage) path(key string) (path string) {
	for _, s := range u.within {
		if path = join(path, s.key); s.index >= 0 {
			path = fmt.Sprintf("%s[%d]", path, s.index)
		}
	}
	return join(path, key)
}

// since returns f for a key that earlier releases do not know. later is one of LaterKeys.
//
//go:noinline
func (f form[V]) since(later string) form[V] {
	return f.needs(later, func(u *usage, key string, v *V) bool {
		return f.write(v) != "" || u.source.keys[key] && u.source.has(u.path(key))
	})
}

// sinceIf is since for a key of which earlier releases do not know some values.
//
//go:noinline
func (f form[V]) sinceIf(later string, unknown func(V) bool) form[V] {
	return f.needs(later, func(_ *usage, _ string, v *V) bool { return unknown(*v) })
}

//go:noinline
func (f form[V]) needs(later string, used func(u *usage, key string, v *V) bool) form[V] {
	inner := f.uses
	f.uses = func(u *usage, key string, v *V) {
		if u.later == later && used(u, key, v) {
			u.paths = append(u.paths, u.path(key))
		}
		if inner != nil {
			inner(u, key, v)
		}
	}
	return f
}
