package message

// fieldFile holds the matchers that an Index has filed under one field name. No map has an empty list.
type fieldFile struct {
	texts    map[string][]candidate
	nums     map[int64][]candidate  // for int64 fields only
	values   map[number][]candidate // for numbers by value, and booleans
	patterns *patternNode           // nil if there are none
	present  []candidate            // the matchers that name no value and no pattern
}

// listChange returns a list of candidates after a change.
type listChange func([]candidate) []candidate

// edit changes each list in which a term files its matcher.
func (f *fieldFile) edit(t *term, change listChange) {
	switch {
	case t.op == opString:
		editList(&f.texts, t.text, change)
	case t.op == opInt:
		editList(&f.nums, t.num, change)
	case !t.selective():
		f.present = change(f.present)
	case t.cond.is == nil:
		for _, pattern := range t.cond.like {
			f.patterns = f.patterns.edit(pattern, change)
		}
	default:
		for _, v := range t.cond.is {
			if v.kind == KindString {
				editList(&f.texts, v.text, change)
			} else {
				editList(&f.values, v.number, change)
			}
		}
	}
}

func editList[K comparable](lists *map[K][]candidate, key K, change listChange) {
	list := change((*lists)[key])
	if len(list) == 0 {
		delete(*lists, key)
		return
	}
	if *lists == nil {
		*lists = make(map[K][]candidate)
	}
	(*lists)[key] = list
}

func (f *fieldFile) empty() bool {
	return len(f.texts)+len(f.nums)+len(f.values)+len(f.present) == 0 && f.patterns == nil
}

// match appends the keys of the matchers that match message i, whose field has this value.
func (f *fieldFile) match(b *Batch, i int, kind Kind, raw []byte, dst []uint64) []uint64 {
	if kind == KindString {
		dst = confirm(f.texts[string(raw)], b, i, dst)
		if f.patterns != nil && isSubject(text(raw)) {
			dst = f.patterns.match(text(raw), b, i, dst)
		}
	} else {
		if n, ok := intValue(kind, raw); ok {
			dst = confirm(f.nums[n], b, i, dst)
		}
		if len(f.values) > 0 {
			dst = confirm(f.values[scalarOf(kind, raw).number], b, i, dst)
		}
	}
	if len(f.present) > 0 {
		dst = confirm(f.present, b, i, dst)
	}
	return dst
}

// patternNode is a node in a tree of the parts of patterns. The path from the root spells the
// beginning that its patterns share. A search follows only the paths that match the subject, so
// other patterns cost it nothing.
type patternNode struct {
	named map[string]*patternNode // by the next part
	any   *patternNode            // the next part is *
	tails []candidate             // the next part is >
	ends  []candidate             // the pattern ends here
}

// edit changes the list of the pattern that continues with rest. n may be nil. edit returns the node
// that replaces it, which is nil if no pattern is left there.
func (n *patternNode) edit(rest string, change listChange) *patternNode {
	if n == nil {
		n = &patternNode{}
	}
	switch part, rest := cutPart(rest); part {
	case "":
		n.ends = change(n.ends)
	case anyTail:
		n.tails = change(n.tails)
	case anyPart:
		n.any = n.any.edit(rest, change)
	default:
		if child := n.named[part].edit(rest, change); child == nil {
			delete(n.named, part)
		} else if n.named == nil {
			n.named = map[string]*patternNode{part: child}
		} else {
			n.named[part] = child
		}
	}
	if len(n.named)+len(n.tails)+len(n.ends) == 0 && n.any == nil {
		return nil
	}
	return n
}

// match appends the keys of the matchers below n that match message i. rest is what remains of its subject.
func (n *patternNode) match(rest string, b *Batch, i int, dst []uint64) []uint64 {
	for rest != "" {
		if len(n.tails) > 0 {
			dst = confirm(n.tails, b, i, dst)
		}
		var part string
		part, rest = cutPart(rest)
		var next *patternNode
		if n.named != nil {
			next = n.named[part]
		}
		switch {
		case next == nil && n.any == nil:
			return dst
		case next == nil:
			next = n.any
		case n.any != nil:
			dst = n.any.match(rest, b, i, dst)
		}
		n = next
	}
	return confirm(n.ends, b, i, dst)
}
