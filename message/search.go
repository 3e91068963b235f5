package message

import "slices"

// Search matches the messages of one batch, one after the other, against an Index.
// It looks up the names of the batch once, and reads the fields of a message once,
// however many matchers check them. The zero Search is ready for Start. Use the same Search for the
// next batch: it keeps its buffers. It is not safe for concurrent use.
type Search struct {
	index   *Index
	batch   Batch
	files   []*fieldFile // by number in the dictionary
	fields  []readField  // those of the present message that have a file
	placeOf []int32      // by number of a file: the place in fields, plus 1; 0 if the message lacks the field
}

// readField is a field of a message, and the file of its name.
type readField struct {
	operand
	file *fieldFile
}

// Start begins the search of a batch. The index must not change until End.
func (s *Search) Start(x *Index, b Batch) {
	s.End()
	s.index, s.batch = x, b
	for n := range b.dict.names {
		s.files = append(s.files, x.fields[string(b.dict.name(n))])
	}
	if numbers := len(x.fields) + len(x.vacant); len(s.placeOf) < numbers {
		s.placeOf = append(s.placeOf, make([]int32, numbers-len(s.placeOf))...)
	}
	s.fields = slices.Grow(s.fields, min(len(s.files), len(x.fields)))
}

// Match appends to dst the keys of the matchers that match message i,
// ascending. It allocates only if dst has no room. It panics if i is not below
// Count, and outside Start and End.
func (s *Search) Match(i int, dst []uint64) []uint64 {
	x, start := s.index, len(dst)
	dst = append(dst, x.always...)
	if len(x.byKey) == len(x.always) {
		return dst
	}
	s.read(i)
	dst = s.confirm(x.absent.candidates, dst)
	for k := range s.fields {
		f := &s.fields[k]
		dst = f.file.match(s, &f.operand, dst)
	}
	for k := range s.fields {
		f := &s.fields[k]
		s.placeOf[f.file.number], f.file, f.text = 0, nil, ""
	}
	return ascending(dst, start)
}

// read fills fields and placeOf. If a message was never validated and has a field twice, the first one counts.
func (s *Search) read(i int) {
	s.fields = s.fields[:0]
	for fields, n := s.batch.fields(i); n > 0; n-- {
		number, kind, raw, rest, ok := field(fields)
		if !ok || number >= len(s.files) {
			break
		}
		fields = rest
		if file := s.files[number]; file != nil && s.placeOf[file.number] == 0 {
			at := len(s.fields)
			s.fields = s.fields[:at+1]
			s.fields[at].set(kind, raw)
			s.fields[at].file, s.placeOf[file.number] = file, int32(at+1)
		}
	}
}

// confirm appends the keys of the candidates whose other terms match the message.
func (s *Search) confirm(candidates []candidate, dst []uint64) []uint64 {
	for _, c := range candidates {
		if c.rest == nil || s.check(c.rest) {
			dst = append(dst, c.key)
		}
	}
	return dst
}

// check reports whether the message satisfies all terms of a matcher.
func (s *Search) check(e *filed) bool {
	for k, number := range e.checks {
		t, place := &e.matcher.terms[k], s.placeOf[number]
		if place == 0 && t.needsField() || place != 0 && !t.accepts(&s.fields[place-1].operand) {
			return false
		}
	}
	return true
}

// ascending puts the keys from start on in order, each once. Each list was ascending,
// so keys from a single list need no sorting. A key is there twice if several patterns
// of its matcher match.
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

// End ends the search of the batch. The Search then no longer refers to the batch
// or the index, so their memory can be freed.
func (s *Search) End() {
	clear(s.files)
	*s = Search{files: s.files[:0], fields: s.fields[:0], placeOf: s.placeOf}
}
