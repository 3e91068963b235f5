package message

// fieldFile is what an Index knows of one field name: the matchers that it has filed under the name, and how
// many matchers check the field.
type fieldFile struct {
	texts    listMap[string]
	nums     listMap[int64]  // for int64 fields only
	values   listMap[number] // for numbers by value, and booleans
	patterns *patternNode    // nil if there are none
	present  list            // the matchers that name no value and no pattern

	number int32 // no other file of the index has it
	users  int   // terms that are filed here or checked
}

// listMap has a list for each value. No list is empty.
type listMap[K comparable] struct {
	lists map[K]list
	steps peaks // of the lists
}

// edit is a change of each list in which a term files its matcher.
type edit struct {
	change func(*list)
	bytes  *int // of the index
}

// edit changes each list in which a term files its matcher.
func (f *fieldFile) edit(t *term, e edit) {
	switch {
	case t.op == opString:
		f.texts.edit(t.text, e)
	case t.op == opInt:
		f.nums.edit(t.num, e)
	case !t.selective():
		e.change(&f.present)
	case t.cond.is == nil:
		for _, pattern := range t.cond.like {
			f.patterns = f.patterns.edit(pattern, e)
		}
	default:
		for _, v := range t.cond.is {
			if v.kind == KindString {
				f.texts.edit(v.text, e)
			} else {
				f.values.edit(v.number, e)
			}
		}
	}
}

func (m *listMap[K]) edit(key K, e edit) {
	l, had := m.lists[key]
	before := l.steps
	e.change(&l)
	m.steps.change(before, l.steps)
	if len(l.candidates) == 0 {
		delete(m.lists, key)
		*e.bytes -= bytesOfKey
		return
	}
	if m.lists == nil {
		m.lists = make(map[K]list)
	}
	if m.lists[key] = l; !had {
		*e.bytes += bytesOfKey
	}
}

// sharing returns how many candidates are in the lists of a term. f may be nil.
func (f *fieldFile) sharing(t *term) (n int) {
	switch {
	case f == nil:
	case t.op == opString:
		n = len(f.texts.lists[t.text].candidates)
	case t.op == opInt:
		n = len(f.nums.lists[t.num].candidates)
	case !t.selective():
		n = len(f.present.candidates)
	case t.cond.is == nil:
		for _, pattern := range t.cond.like {
			n += f.patterns.sharing(pattern)
		}
	default:
		for _, v := range t.cond.is {
			if v.kind == KindString {
				n += len(f.texts.lists[v.text].candidates)
			} else {
				n += len(f.values.lists[v.number].candidates)
			}
		}
	}
	return n
}

// steps bounds the steps of match. A field has one value, which is a string or not.
func (f *fieldFile) steps() int {
	return f.present.steps + max(f.texts.steps.highest(1)+f.patterns.mostSteps(), f.nums.steps.highest(1)+f.values.steps.highest(1))
}

// match appends the keys of the matchers that match the message of a search, whose field has this value.
func (f *fieldFile) match(s *Search, v *operand, dst []uint64) []uint64 {
	switch {
	case v.kind != KindString:
		if v.integer {
			dst = s.confirm(f.nums.lists[v.bits].candidates, dst)
		}
		if len(f.values.lists) > 0 {
			dst = s.confirm(f.values.lists[v.number].candidates, dst)
		}
	case len(v.text) <= MaxNameLen:
		dst = s.confirm(f.texts.lists[v.text].candidates, dst)
		if f.patterns != nil && v.subject() {
			dst = f.patterns.match(s, v, 0, dst)
		}
	}
	return s.confirm(f.present.candidates, dst)
}

// patternNode is a node in a tree of the parts of patterns. The path from the root spells the
// beginning that its patterns share. A search follows only the paths that match the subject, so
// other patterns cost it nothing.
type patternNode struct {
	named map[string]*patternNode // by the next part; nil if it would be empty
	any   *patternNode            // the next part is *
	tails list                    // the next part is >
	ends  list                    // the pattern ends here

	below peaks // the steps of the nodes in named
	steps int   // bounds the steps of match
}

func (n *patternNode) mostSteps() int {
	if n == nil {
		return 0
	}
	return n.steps
}

// edit changes the list of the pattern that continues with rest. n may be nil. edit returns the node
// that replaces it, which is nil if no pattern is left there.
func (n *patternNode) edit(rest string, e edit) *patternNode {
	if n == nil {
		n = &patternNode{}
		*e.bytes += bytesOfNode
	}
	switch part, rest := cutPart(rest); part {
	case "":
		e.change(&n.ends)
	case anyTail:
		e.change(&n.tails)
	case anyPart:
		n.any = n.any.edit(rest, e)
	default:
		n.editNamed(part, rest, e)
	}
	if len(n.named)+len(n.tails.candidates)+len(n.ends.candidates) == 0 && n.any == nil {
		*e.bytes -= bytesOfNode
		return nil
	}
	n.steps = stepsOfNode + max(n.ends.steps, n.tails.steps+n.any.mostSteps()+n.below.highest(1))
	return n
}

func (n *patternNode) editNamed(part, rest string, e edit) {
	if n.named == nil {
		n.named = map[string]*patternNode{}
		*e.bytes += bytesOfMap
	}
	child := n.named[part]
	before := child.mostSteps()
	child = child.edit(rest, e)
	n.below.change(before, child.mostSteps())
	if child != nil {
		n.named[part] = child
	} else if delete(n.named, part); len(n.named) == 0 {
		n.named = nil
		*e.bytes -= bytesOfMap
	}
}

// sharing returns how many candidates are in the list of the pattern that continues with rest. n may be nil.
func (n *patternNode) sharing(rest string) int {
	for n != nil {
		var part string
		switch part, rest = cutPart(rest); part {
		case "":
			return len(n.ends.candidates)
		case anyTail:
			return len(n.tails.candidates)
		case anyPart:
			n = n.any
		default:
			n = n.named[part]
		}
	}
	return 0
}

// match appends the keys of the matchers below n that match the message of a search. The path to n has
// matched so many parts of the subject v.
func (n *patternNode) match(s *Search, v *operand, depth int, dst []uint64) []uint64 {
	for ; depth < int(v.parts); depth++ {
		dst = s.confirm(n.tails.candidates, dst)
		var next *patternNode
		if n.named != nil {
			next = n.named[v.part(depth)]
		}
		switch {
		case next == nil && n.any == nil:
			return dst
		case next == nil:
			next = n.any
		case n.any != nil:
			dst = n.any.match(s, v, depth+1, dst)
		}
		n = next
	}
	return s.confirm(n.ends.candidates, dst)
}
