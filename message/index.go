package message

import (
	"cmp"
	"slices"
)

// Index finds which of many matchers match a message. It files each matcher under
// one of its terms. So if many matchers ask for different values of one field, a
// search looks only at those that ask for the message's value. The same holds for lists
// and patterns. Ranges and the operator not are checked one by one.
//
// Use a Search to query the index. Its answers depend only on the matchers and the
// message, not on the order in which matchers were added or removed, so replicas
// agree. The zero Index is empty.
type Index struct {
	byKey  map[uint64]*filed
	fields map[string]*fieldFile
	always []uint64    // keys of matchers that match everything, ascending
	absent []candidate // matchers that need no field, ascending by key
}

// filed is a matcher and the term it is filed under.
type filed struct {
	matcher *Matcher
	under   *term // nil for always and absent
}

// candidate is a matcher whose term, under which it is filed, matches. The lists hold
// candidates by value, which saves cache misses.
type candidate struct {
	key  uint64
	rest *Matcher // the matcher to check; nil if the list decides alone
}

// Add adds a matcher under a key, and replaces an earlier matcher of that key. A
// nil matcher matches every message.
func (x *Index) Add(key uint64, m *Matcher) {
	x.Remove(key)
	if x.byKey == nil {
		x.byKey = make(map[uint64]*filed)
		x.fields = make(map[string]*fieldFile)
	}
	e := &filed{matcher: m}
	x.byKey[key] = e
	if m.All() {
		at, _ := slices.BinarySearch(x.always, key)
		x.always = slices.Insert(x.always, at, key)
		return
	}
	e.under = x.choose(m)
	c := candidate{key, m}
	if t := e.under; t != nil && len(m.terms) == 1 && (t.op != opCondition || t.cond.oneList()) {
		c.rest = nil
	}
	x.edit(e.under, func(list []candidate) []candidate { return insert(list, c) })
}

// Remove removes the matcher of a key and reports whether there was one.
func (x *Index) Remove(key uint64) bool {
	e, found := x.byKey[key]
	if !found {
		return false
	}
	delete(x.byKey, key)
	if e.matcher.All() {
		at, _ := slices.BinarySearch(x.always, key)
		x.always = slices.Delete(x.always, at, at+1)
		return true
	}
	x.edit(e.under, func(list []candidate) []candidate { return remove(list, key) })
	return true
}

// edit changes each list in which a term files its matcher. A nil term stands for the list absent.
func (x *Index) edit(t *term, change listChange) {
	if t == nil {
		x.absent = change(x.absent)
		return
	}
	f := x.fields[t.name]
	if f == nil {
		f = &fieldFile{}
		x.fields[t.name] = f
	}
	if f.edit(t, change); f.empty() {
		delete(x.fields, t.name)
	}
}

// Len returns how many matchers the index holds.
func (x *Index) Len() int { return len(x.byKey) }

// match is Search.Match; files are those of the names of the batch.
func (x *Index) match(b *Batch, i int, files []*fieldFile, dst []uint64) []uint64 {
	start := len(dst)
	dst = append(dst, x.always...)
	if len(x.byKey) == len(x.always) {
		return dst
	}
	if len(x.absent) > 0 {
		dst = confirm(x.absent, b, i, dst)
	}
	if len(x.fields) == 0 {
		return ascending(dst, start)
	}
	for fields, n := b.fields(i); n > 0; n-- {
		number, kind, raw, rest, ok := field(fields)
		if !ok || number >= b.dict.names {
			break
		}
		fields = rest
		if f := files[number]; f != nil {
			dst = f.match(b, i, kind, raw, dst)
		}
	}
	return ascending(dst, start)
}

// ascending puts the keys from start on in order, each once. Each list was ascending,
// so keys from a single list need no sorting. A key is there twice if several patterns
// of its matcher match, or if the message was never validated and has a field twice.
func ascending(dst []uint64, start int) []uint64 {
	found := dst[start:]
	for i := 1; i < len(found); i++ {
		if found[i-1] >= found[i] {
			slices.Sort(found)
			return dst[:start+len(slices.Compact(found))]
		}
	}
	return dst
}

// choose returns the term under which a matcher is filed. It prefers a term that names
// values or patterns, namely the one that the fewest filed matchers share. Otherwise it
// returns a term that needs its field, or nil. The choice decides only how fast a
// match is.
func (x *Index) choose(m *Matcher) *term {
	var best *term
	fewest := 0
	for k := range m.terms {
		t := &m.terms[k]
		if !t.needsField() || !t.selective() && best != nil {
			continue
		}
		if n := x.sharing(t); best == nil || !best.selective() || n < fewest {
			best, fewest = t, n
		}
	}
	return best
}

// sharing returns how many candidates are in the lists of a term.
func (x *Index) sharing(t *term) (n int) {
	x.edit(t, func(list []candidate) []candidate {
		n += len(list)
		return list
	})
	return n
}

// confirm appends the keys of the candidates whose other terms match message i.
func confirm(list []candidate, b *Batch, i int, dst []uint64) []uint64 {
	for _, c := range list {
		if c.rest == nil || c.rest.match(b, i) {
			dst = append(dst, c.key)
		}
	}
	return dst
}

func byKey(c candidate, key uint64) int { return cmp.Compare(c.key, key) }

func insert(list []candidate, c candidate) []candidate {
	at, _ := slices.BinarySearchFunc(list, c.key, byKey)
	return slices.Insert(list, at, c)
}

func remove(list []candidate, key uint64) []candidate {
	at, found := slices.BinarySearchFunc(list, key, byKey)
	if !found {
		return list
	}
	return slices.Delete(list, at, at+1)
}
