package message

import (
	"fmt"
	"strings"
)

// Hint points to an operator that the author of a matcher probably means.
type Hint struct {
	// Text says what a member does, and what to write instead.
	Text string
	// Weak means that the member is usually right. Show the hint only if the matcher has found nothing.
	Weak bool
}

// Hints returns a hint for each member that is easily misread, ascending by name: true and false, a
// string with wildcards, and an integer.
func (m *Matcher) Hints() (hints []Hint) {
	if m.All() {
		return nil
	}
	for _, t := range m.terms {
		var does, operator string
		switch {
		case t.op == opPresent:
			does = fmt.Sprintf("true tests for presence: it matches every message with the field %q, also if its value is false; to compare a boolean", t.name)
			operator = `"is":true`
		case t.op == opAbsent:
			does = fmt.Sprintf("false tests for presence: it matches only messages without the field %q, and none in which its value is false; to compare a boolean", t.name)
			operator = `"is":false`
		case t.op == opInt:
			does = fmt.Sprintf("%d matches only an integer, and not %[1]d.0; to compare numbers by value", t.num)
			operator = fmt.Sprintf(`"is":%d`, t.num)
		case t.op == opString && strings.ContainsAny(t.text, anyPart+anyTail) && patternProblem(t.text) == "":
			does = fmt.Sprintf("%q is compared as it is, without wildcards; to match a pattern", t.text)
			operator = `"like":` + string(appendQuoted(nil, t.text))
		default:
			continue
		}
		hints = append(hints, Hint{Text: fmt.Sprintf("%s, write {%s:{%s}}", does, appendQuoted(nil, t.name), operator), Weak: t.op == opInt})
	}
	return hints
}
