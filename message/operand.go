package message

// operand is a field as matchers see it. It splits its text into the parts of a subject at most once, so
// that the length of a text does not multiply with the patterns that it meets.
type operand struct {
	scalar
	integer bool                    // the field is an int64
	parts   int8                    // of the subject; 0: not split yet; -1: the field is not a subject
	ends    [MaxSubjectParts]uint16 // of the parts
}

// set makes v the operand of a field. It shares the bytes of a string.
func (v *operand) set(kind Kind, raw []byte) {
	v.scalar, v.parts = scalarOf(kind, raw), 0
	v.integer = kind == KindInt64 && v.kind == KindInt64
}

// subject reports whether v is a valid subject. The strings of batches are known to be UTF-8.
func (v *operand) subject() bool {
	if v.parts == 0 {
		v.parts = v.split()
	}
	return v.parts > 0
}

func (v *operand) split() (parts int8) {
	if len(v.text) > MaxNameLen {
		return -1
	}
	start := 0
	for i := range len(v.text) {
		switch v.text[i] {
		case '.':
			if i == start || parts == MaxSubjectParts-1 {
				return -1
			}
			v.ends[parts] = uint16(i)
			start, parts = i+1, parts+1
		case '*', '>':
			return -1
		}
	}
	if start == len(v.text) {
		return -1
	}
	v.ends[parts] = uint16(len(v.text))
	return parts + 1
}

// part returns a part of a subject.
func (v *operand) part(i int) string {
	if i == 0 {
		return v.text[:v.ends[0]]
	}
	return v.text[v.ends[i-1]+1 : v.ends[i]]
}

// matches reports whether a subject matches a valid pattern.
func (v *operand) matches(pattern string) bool {
	for i := range int(v.parts) {
		want := v.part(i)
		switch {
		case pattern == "":
			return false
		case pattern == anyTail:
			return true
		case pattern[0] == anyPart[0]:
			want = anyPart
		}
		switch n := len(want); {
		case len(pattern) < n || pattern[:n] != want:
			return false
		case len(pattern) == n:
			pattern = ""
		case pattern[n] == '.':
			pattern = pattern[n+1:]
		default:
			return false
		}
	}
	return pattern == ""
}
