package message

import (
	"fmt"
	"slices"
)

// A user who writes {"paid": true} does not want the orders whose field is false. But up to release 0.6, true and false
// tested only whether a field is there, and logs, saved states and definitions hold such texts. These must keep their effect.
//
// So a bare true or false has two readings. ParseMatcher, for what users write, reads it as the operator truthy.
// ParseStoredMatcher, for what servers keep, reads it as the operator exists. The invariant: a server stores a user's
// matcher as Matcher.Stored spells it, which means the same to both.
//
// For example, a new durable with {"paid":true} is stored with {"paid":{"truthy":true}}. A durable that 0.6 has stored
// with {"paid":true} keeps that text and its meaning, and a subscriber may still name it so.

// The operators that test a field without naming a value. Each is the only operator of its member.
const (
	existsOperator = "exists"
	truthyOperator = "truthy"
)

// ParseStoredMatcher is ParseMatcher for a text that a server keeps or reports. There, a bare true or false
// tests only whether the field is present.
func ParseStoredMatcher(s string) (*Matcher, error) {
	m, err := parseMatcher(s, (*term).parseValue)
	if m.hasOperators() { // replicas store the canonical text, and must be able to read it
		if n := len(m.String()); n > MaxMatcherSize {
			return nil, tooLong(n)
		}
	}
	return m, err
}

// readAsTruthy gives the bare booleans of a matcher that is not shared yet the meaning that users expect.
func (m *Matcher) readAsTruthy() {
	for k := range m.terms {
		if t := &m.terms[k]; t.bare {
			t.op = testOf(truthyOperator, t.op == opPresent)
		}
	}
}

// testOf returns the op of an operator with a value.
func testOf(operator string, value bool) op {
	switch {
	case operator == existsOperator && value:
		return opPresent
	case operator == existsOperator:
		return opAbsent
	case value:
		return opTruthy
	}
	return opFalsy
}

// test returns the operator and the value of a term. The operator is empty if the term has neither exists nor truthy.
func (t *term) test() (operator string, value bool) {
	switch t.op {
	case opPresent, opAbsent:
		return existsOperator, t.op == opPresent
	case opTruthy, opFalsy:
		return truthyOperator, t.op == opTruthy
	}
	return "", false
}

// appendTest appends the canonical text of a term that has a test.
func (t *term) appendTest(dst []byte) []byte {
	operator, value := t.test()
	if t.bare {
		return fmt.Append(dst, value)
	}
	return fmt.Appendf(dst, `{"%s":%t}`, operator, value)
}

// with returns a copy of m in which change has edited each term.
func (m *Matcher) with(change func(*term)) *Matcher {
	if m.All() {
		return m
	}
	terms := slices.Clone(m.terms)
	for k := range terms {
		change(&terms[k])
	}
	return &Matcher{terms: terms}
}

// Stored returns the canonical text that a server keeps for m, which a user has written. It has the operator truthy in place of
// each bare true or false. But a bare member of the stored matcher present stays as it is, with its meaning, if m has it
// in that spelling or with the operator exists. present is the matcher that m replaces, or "".
func (m *Matcher) Stored(present string) string {
	old, _ := ParseStoredMatcher(present) // nil keeps nothing
	return m.with(func(t *term) {
		operator, _ := t.test()
		t.bare = (t.bare || operator == existsOperator) && old.hasBare(t)
	}).String()
}

// hasBare reports whether m has the name of t with the same bare true or false.
func (m *Matcher) hasBare(t *term) bool {
	_, want := t.test()
	return m != nil && slices.ContainsFunc(m.terms, func(o term) bool {
		_, value := o.test()
		return o.bare && o.name == t.name && value == want
	})
}

// SameStored reports whether two stored matchers differ at most in their spelling.
func SameStored(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := ParseStoredMatcher(a)
	y, errY := ParseStoredMatcher(b)
	return errX == nil && errY == nil && x.Equal(y)
}

// spelledOut returns the canonical text of m without a bare true or false.
func (m *Matcher) spelledOut() string { return m.with(func(t *term) { t.bare = false }).String() }

// Readings returns a valid matcher with each bare true or false spelled as the operator exists, and as the operator truthy.
// Both are empty if it has no such member.
func Readings(matcher string) (exists, truthy string) {
	stored, err := ParseStoredMatcher(matcher)
	if err != nil || !slices.ContainsFunc(stored.terms, func(t term) bool { return t.bare }) {
		return "", ""
	}
	exists = stored.spelledOut()
	stored.readAsTruthy()
	return exists, stored.spelledOut()
}

// PresenceWarning returns a warning if a stored matcher has a bare true or false, and otherwise "".
func PresenceWarning(stored string) string {
	exists, truthy := Readings(stored)
	if exists == "" {
		return ""
	}
	return fmt.Sprintf("the matcher is from before level 5, so true and false test only whether a field is present, and not its value; "+
		"after perdure realm upgrade, write %s to say so, or change it to %s to test the value", exists, truthy)
}

// UsesTests reports whether a text is a matcher with the operator exists or truthy, which release 0.6 does not know.
func UsesTests(matcher string) bool {
	m, _ := ParseStoredMatcher(matcher)
	return m.HasTests()
}

// HasTests reports whether the canonical text of m has the operator exists or truthy.
func (m *Matcher) HasTests() bool {
	return m != nil && slices.ContainsFunc(m.terms, func(t term) bool {
		operator, _ := t.test()
		return operator != "" && !t.bare
	})
}
