package message

import (
	"cmp"
	"math"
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
	always []uint64 // keys of matchers that match everything, ascending
	absent list     // matchers that need no field

	vacant []int32 // numbers that files have had, and no file has now
	steps  peaks   // of the files
	bytes  int
}

// filed is a matcher and the term it is filed under.
type filed struct {
	matcher *Matcher
	under   *term   // nil for always and absent
	checks  []int32 // for each term, the number of its file; nil if the lists decide alone
}

// candidate is a matcher whose term, under which it is filed, matches. The lists hold
// candidates by value, which saves cache misses.
type candidate struct {
	key  uint64
	rest *filed // the matcher to check; nil if the list decides alone
}

// list has the matchers that a message reaches together.
type list struct {
	candidates []candidate // ascending by key
	steps      int         // of them all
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
	c, checks := candidate{key: key}, make([]int32, len(m.terms))
	for k := range m.terms {
		checks[k] = x.use(m.terms[k].name)
	}
	if t := e.under; t == nil || len(m.terms) > 1 || !t.filedExactly() {
		c.rest, e.checks = e, checks
	}
	cost := e.cost()
	x.bytes += cost.Bytes
	x.edit(e.under, func(l *list) {
		at, _ := slices.BinarySearchFunc(l.candidates, key, byKey)
		l.candidates, l.steps = slices.Insert(l.candidates, at, c), l.steps+cost.Steps
		x.bytes += bytesOfCandidate
	})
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
	cost := e.cost()
	x.bytes -= cost.Bytes
	x.edit(e.under, func(l *list) {
		at, _ := slices.BinarySearchFunc(l.candidates, key, byKey)
		l.candidates, l.steps = slices.Delete(l.candidates, at, at+1), l.steps-cost.Steps
		x.bytes -= bytesOfCandidate
	})
	for k := range e.matcher.terms {
		x.release(e.matcher.terms[k].name)
	}
	return true
}

// cost returns the steps of a message that reaches e, and the memory of e without its lists.
func (e *filed) cost() Cost {
	c := e.matcher.checkCost()
	if e.checks == nil {
		c.Steps = 0
	}
	return c.Plus(Cost{Steps: stepsOfHit})
}

// use makes sure that a name has a file until release, and returns its number.
func (x *Index) use(name string) int32 {
	f := x.fields[name]
	if f == nil {
		f = &fieldFile{number: int32(len(x.fields))}
		if n := len(x.vacant); n > 0 {
			f.number, x.vacant = x.vacant[n-1], x.vacant[:n-1]
		}
		x.fields[name] = f
		x.bytes += bytesOfField
	}
	f.users++
	return f.number
}

func (x *Index) release(name string) {
	f := x.fields[name]
	if f.users--; f.users == 0 {
		delete(x.fields, name)
		x.vacant = append(x.vacant, f.number)
		x.bytes -= bytesOfField
	}
}

// edit changes each list in which a term files its matcher. A nil term stands for the list absent.
func (x *Index) edit(t *term, change func(*list)) {
	if t == nil {
		change(&x.absent)
		return
	}
	f := x.fields[t.name]
	before := f.steps()
	f.edit(t, edit{change: change, bytes: &x.bytes})
	x.steps.change(before, f.steps())
}

// Len returns how many matchers the index holds.
func (x *Index) Len() int { return len(x.byKey) }

// Cost returns what the matchers cost. The index keeps the figures up to date, so Cost visits no matcher.
// Unlike the answers of a search, they may depend on the order in which matchers were added and removed.
func (x *Index) Cost() Cost {
	return Cost{Steps: stepsOfHit*len(x.always) + x.absent.steps + x.steps.highest(MaxNames), Bytes: x.bytes}
}

// CostWith returns the cost that the index would have with a further matcher. It changes the index while it runs.
func (x *Index) CostWith(m *Matcher) Cost {
	key := uint64(math.MaxUint64)
	for x.byKey[key] != nil {
		key--
	}
	x.Add(key, m)
	defer x.Remove(key)
	return x.Cost()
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
		if n := x.fields[t.name].sharing(t); best == nil || !best.selective() || n < fewest {
			best, fewest = t, n
		}
	}
	return best
}

// filedExactly reports whether every message that reaches the lists of t satisfies t.
func (t *term) filedExactly() bool {
	if t.op == opCondition {
		return t.cond.oneList()
	}
	return t.op != opTruthy
}

func byKey(c candidate, key uint64) int { return cmp.Compare(c.key, key) }
