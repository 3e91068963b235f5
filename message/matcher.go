package message

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
)

// Matcher selects messages by their top-level fields. It is immutable and safe for
// concurrent use. A nil Matcher matches every message.
type Matcher struct {
	terms []term // ascending by name, no name twice
}

// op is what a term asks for.
type op uint8

const (
	opString    op = iota // a string field that equals text
	opInt                 // an int64 field that equals num
	opPresent             // a field of any kind
	opAbsent              // no field
	opCondition           // a field that satisfies cond
	opTruthy              // a field that is not the boolean false
	opFalsy               // the boolean false, or no field
)

// term is one member of a matcher.
type term struct {
	name string
	op   op
	text string
	num  int64
	cond *condition
	bare bool // the value is true or false, without an operator: see boolean.go
}

// ParseMatcher parses a matcher: a JSON object. A message matches if it satisfies
// every member:
//
//	"name": "text"   the field is a string and equal
//	"name": 17       the field is an int64 and equal
//	"name": true     the field is there, and is not the boolean false
//	"name": false    the field is the boolean false, or is not there
//
// Here integers fit into int64 and have no fraction or exponent. Types are not
// converted: 17 does not match "17", 17.0 or an array.
//
// A member may also have a list, or an object of operators, which must all hold:
//
//	"name": ["eu", 7]                  the field equals one of the values
//	"name": {"is": true}               the same, for a value or a list
//	"name": {"like": "a.*.c.>"}        it is a subject that matches a pattern, or one of a list
//	"name": {"min": 1, "max": 9.5}     it is a number in that range; one end is enough
//	"name": {"not": ["test"]}          it is absent, or does not satisfy a value, a list or other operators
//
// There a value is a string, a number or a boolean. Numbers compare by value, so 7
// equals 7.0. A list has 1 to 64 entries. ValidPattern describes patterns.
//
// Two operators stand alone:
//
//	"name": {"exists": true}           the message has the field, with any value; false asks that it lacks the field
//	"name": {"truthy": true}           the same as a bare true, and likewise for false
//
// Strings have at most 256 bytes. Names follow ValidName, and each is used once. White
// space outside quotes is ignored. Empty text and {} match every message.
//
// Errors are *SyntaxError, with the position, and wrap ErrMatcher.
func ParseMatcher(s string) (*Matcher, error) {
	m, err := ParseStoredMatcher(s)
	if err == nil {
		m.readAsTruthy()
	}
	return m, err
}

// tooLong returns the error for a canonical text of n bytes.
func tooLong(n int) error {
	p := scanner{kind: ErrMatcher}
	return p.fail(0, ErrTooLarge, "a matcher has at most %d bytes, the canonical text of this one has %d", MaxMatcherSize, n)
}

// ParseBasicMatcher is ParseMatcher without lists and operators. It gives the answers of release
// 0.2.0, which a replica needs to replay a log from below level 1.
func ParseBasicMatcher(s string) (*Matcher, error) { return parseMatcher(s, (*term).parseBasicValue) }

// UsesOperators reports whether a text is a matcher that has lists or operators.
func UsesOperators(matcher string) bool {
	m, _ := ParseMatcher(matcher)
	return m.hasOperators()
}

func parseMatcher(s string, value func(*term, *scanner) error) (*Matcher, error) {
	p := scanner{kind: ErrMatcher}
	if len(s) > MaxMatcherSize {
		return nil, p.fail(MaxMatcherSize, ErrTooLarge, "a matcher has at most %d bytes, this one has %d", MaxMatcherSize, len(s))
	}
	p.s = []byte(s)
	m := &Matcher{}
	if p.space(); p.pos == len(p.s) {
		return m, nil
	}
	if err := p.object(func(at int, name string) error { return m.parseTerm(&p, at, name, value) }); err != nil {
		return nil, err
	}
	m.sort()
	return finish(&p, m)
}

func (m *Matcher) sort() {
	slices.SortFunc(m.terms, func(a, b term) int { return cmp.Compare(a.name, b.name) })
}

func (m *Matcher) parseTerm(p *scanner, at int, name string, value func(*term, *scanner) error) error {
	if err := ValidName(name); err != nil {
		return p.fail(at, err, "%v", err)
	}
	p.enter(name)
	if slices.ContainsFunc(m.terms, func(t term) bool { return t.name == name }) {
		return p.fail(at, ErrDuplicate, "the member is there twice")
	}
	if len(m.terms) == MaxMatcherTerms {
		return p.fail(at, ErrTooLarge, "a matcher has at most %d members", MaxMatcherTerms)
	}
	if err := p.expect(':'); err != nil {
		return err
	}
	t := term{name: name}
	if err := value(&t, p); err != nil {
		return err
	}
	m.terms = append(m.terms, t)
	return nil
}

func (t *term) parseValue(p *scanner) (err error) {
	c := p.space()
	if c == '[' || c == '{' {
		t.op = opCondition
		if t.cond, err = parseCondition(p, false); err == nil && t.cond.test != 0 {
			t.op, t.cond = t.cond.test, nil
		}
		return err
	}
	at := p.pos
	if err = t.parseBasicValue(p); errors.Is(err, ErrValue) {
		return p.fail(at, ErrValue, `%.40s is not an integer of 64 bits; to compare other numbers, write {"is":%.40[1]s}`, p.s[at:p.pos])
	}
	return err
}

// parseBasicValue reads the value of a member without operators. Old log entries depend on what it
// accepts, so that never changes.
func (t *term) parseBasicValue(p *scanner) error {
	c := p.space()
	at := p.pos
	switch {
	case c == '"':
		text, err := shortText(p)
		if err != nil {
			return err
		}
		t.op, t.text = opString, text
	case beginsNumber(c):
		lit, integer, err := p.number()
		if err != nil {
			return err
		}
		n, err := strconv.ParseInt(lit, 10, 64)
		if !integer || err != nil {
			return p.fail(at, ErrValue, "%.40s is not an integer of 64 bits, and matchers compare only these", lit)
		}
		t.op, t.num = opInt, n
	case p.word("true"):
		t.op, t.bare = opPresent, true
	case p.word("false"):
		t.op, t.bare = opAbsent, true
	default:
		return p.fail(at, nil, "expected a string, an integer, true or false, found %s", p.found())
	}
	return nil
}

func beginsNumber(c byte) bool { return c == '-' || c >= '0' && c <= '9' }

// shortText reads a string of a matcher.
func shortText(p *scanner) (string, error) {
	at := p.pos
	text, err := p.text()
	if len(text) > MaxNameLen {
		return "", p.fail(at, ErrTooLarge, "the string has %d bytes, at most %d are allowed", len(text), MaxNameLen)
	}
	return text, err
}

// All reports whether m matches every message.
func (m *Matcher) All() bool { return m == nil || len(m.terms) == 0 }

// hasOperators reports whether m has lists or operators, which level 0 does not know.
func (m *Matcher) hasOperators() bool {
	return m != nil && slices.ContainsFunc(m.terms, func(t term) bool { return t.op == opCondition })
}

// Unindexed reports whether m has operators, but no member with a value or a pattern that an Index
// can look up. See MaxUnindexed.
func (m *Matcher) Unindexed() bool {
	return m.hasOperators() && !slices.ContainsFunc(m.terms, func(t term) bool { return t.selective() })
}

// String returns the canonical text: members ascending by the bytes of their
// names, lists ascending and without repeats, no white space. The function that has parsed m
// reads it back as an equal Matcher.
func (m *Matcher) String() string {
	if m.All() {
		return "{}"
	}
	out := []byte{'{'}
	for i := range m.terms {
		t := &m.terms[i]
		if i > 0 {
			out = append(out, ',')
		}
		out = append(appendQuoted(out, t.name), ':')
		switch t.op {
		case opString:
			out = appendQuoted(out, t.text)
		case opInt:
			out = strconv.AppendInt(out, t.num, 10)
		case opCondition:
			out = t.cond.appendTo(out, false)
		default:
			out = t.appendTest(out)
		}
	}
	return string(append(out, '}'))
}

// Equal reports whether both matchers have the same members.
func (m *Matcher) Equal(o *Matcher) bool { return m.spelledOut() == o.spelledOut() }

// Match reports whether message i matches. It allocates nothing. It panics if
// i is not below Count.
func (m *Matcher) Match(b Batch, i int) bool {
	return m.All() || m.match(&b, i)
}

func (m *Matcher) match(b *Batch, i int) bool {
	var met uint64 // a bit for each term; MaxMatcherTerms are that many
	var v operand
	for fields, n := b.fields(i); n > 0; n-- {
		number, kind, raw, rest, ok := field(fields)
		if !ok || number >= b.dict.names {
			break
		}
		fields = rest
		k := m.find(b.dict.name(number))
		if k < 0 {
			continue
		}
		if v.set(kind, raw); !m.terms[k].accepts(&v) {
			return false
		}
		met |= 1 << k
	}
	for k := range m.terms {
		if met&(1<<k) == 0 && m.terms[k].needsField() {
			return false
		}
	}
	return true
}

// find returns the term of a name, -1 if there is none. Most matchers have one
// or two terms.
func (m *Matcher) find(name []byte) int {
	if len(m.terms) <= 4 {
		for k := range m.terms {
			if m.terms[k].name == string(name) {
				return k
			}
		}
		return -1
	}
	// By hand: with slices.BinarySearchFunc the batch would escape to the heap.
	low, high := 0, len(m.terms)
	for low < high {
		if mid := (low + high) / 2; m.terms[mid].name < string(name) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	if low < len(m.terms) && m.terms[low].name == string(name) {
		return low
	}
	return -1
}

// accepts reports whether a field of the term's name satisfies it.
func (t *term) accepts(v *operand) bool {
	switch t.op {
	case opString:
		return v.kind == KindString && v.text == t.text
	case opInt:
		return v.integer && v.bits == t.num
	case opCondition:
		return t.cond.accepts(v)
	case opTruthy, opFalsy:
		return (v.number == number{KindBool, 0}) == (t.op == opFalsy)
	default:
		return t.op == opPresent
	}
}

// needsField reports whether a message without the field fails the term.
func (t *term) needsField() bool {
	if t.op == opCondition {
		return !t.cond.onlyNot()
	}
	return t.op != opAbsent && t.op != opFalsy
}

// selective reports whether the term names values or patterns, of which the field must have one.
func (t *term) selective() bool {
	return t.op == opString || t.op == opInt || t.op == opCondition && (t.cond.is != nil || t.cond.like != nil)
}
