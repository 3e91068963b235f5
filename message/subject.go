package message

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// SubjectField is the string field that holds the subject of a message.
const SubjectField = "subject"

// The wildcards of patterns.
const (
	anyPart = "*" // one part
	anyTail = ">" // one part or more, at the end
)

// SetSubject sets the subject and returns m, as Set does. It does not check the subject: see
// ValidSubject.
func (m *Message) SetSubject(subject string) *Message { return m.SetString(SubjectField, subject) }

// Subject returns the subject, or "" if m has no string field of that name.
func (m *Message) Subject() string {
	v, _ := m.Get(SubjectField)
	subject, _ := v.AsString()
	return subject
}

// ValidSubject checks a subject, such as orders.eu.new. A valid subject has 1 to 16 parts with dots
// between them, and at most 256 bytes of UTF-8. No part is empty, or contains * or >. Errors wrap
// ErrSubject.
func ValidSubject(subject string) error {
	if strings.ContainsAny(subject, anyPart+anyTail) {
		return badSubject(subject, "only patterns have * and >; publish to a subject without them")
	}
	return ValidPattern(subject)
}

// ValidPattern checks a pattern: a subject that may have wildcards. The part * stands for any one
// part. The last part may be >, which stands for one part or more. Errors wrap ErrSubject.
func ValidPattern(pattern string) error {
	if problem := patternProblem(pattern); problem != "" {
		return badSubject(pattern, problem)
	}
	return nil
}

func badSubject(subject, problem string) error {
	return fmt.Errorf("%w: %.80q: %s", ErrSubject, subject, problem)
}

// patternProblem returns what is wrong with a pattern, or "".
func patternProblem(pattern string) string {
	switch parts := strings.Count(pattern, ".") + 1; {
	case pattern == "":
		return "it is empty"
	case len(pattern) > MaxNameLen:
		return fmt.Sprintf("it has %d bytes, at most %d are allowed", len(pattern), MaxNameLen)
	case parts > MaxSubjectParts:
		return fmt.Sprintf("it has %d parts, at most %d are allowed", parts, MaxSubjectParts)
	case !utf8.ValidString(pattern):
		return "it is not UTF-8"
	}
	for part, more := "", true; more; {
		switch part, pattern, more = strings.Cut(pattern, "."); {
		case part == "":
			return "a part is empty; put one dot between two parts, and none at the ends"
		case part == anyTail && more:
			return "> must be the last part; * stands for one part in the middle"
		case len(part) > 1 && strings.ContainsAny(part, anyPart+anyTail):
			return "a wildcard must be a whole part, as in orders.*.new or orders.>"
		}
	}
	return ""
}

// isSubject is ValidSubject for strings that are known to be UTF-8.
func isSubject(s string) bool { return (&operand{scalar: scalar{text: s}}).subject() }

// cutPart returns the first part of a valid subject or pattern, and the rest. The rest is empty
// after the last part. Parts are short, so the loop is faster than strings.Cut.
func cutPart(s string) (part, rest string) {
	for i := range len(s) {
		if s[i] == '.' {
			return s[:i], s[i+1:]
		}
	}
	return s, ""
}

// MatchSubject reports whether a subject is valid and matches a valid pattern. It allocates nothing.
func MatchSubject(pattern, subject string) bool {
	return isSubject(subject) && utf8.ValidString(subject) && matchParts(pattern, subject)
}

// matchParts compares a valid pattern with a subject, part by part. If the subject has the part *,
// only a wildcard matches that part.
func matchParts(pattern, subject string) bool {
	for pattern != "" && subject != "" {
		var want, have string
		want, pattern = cutPart(pattern)
		have, subject = cutPart(subject)
		if want == anyTail {
			return true
		}
		if want != anyPart && want != have {
			return false
		}
	}
	return pattern == "" && subject == ""
}

// Overlap reports whether a subject can match both of two valid patterns. common is the pattern of
// all such subjects.
func Overlap(a, b string) (common string, ok bool) {
	var room [MaxSubjectParts]string
	parts := room[:0]
	for a != "" && b != "" {
		x, restA := cutPart(a)
		y, restB := cutPart(b)
		switch {
		case x == anyTail:
			x, restA, restB = b, "", ""
		case y == anyTail:
			x, restA, restB = a, "", ""
		case x == anyPart:
			x = y
		case y != anyPart && x != y:
			return "", false
		}
		parts, a, b = append(parts, x), restA, restB
	}
	if a != "" || b != "" {
		return "", false
	}
	return strings.Join(parts, "."), true
}

// Within reports whether each subject of a pattern matches one of some other patterns. All patterns
// must be valid. The others may share the work: a.> is within a.* and a.*.> together.
func Within(pattern string, others []string) bool {
	// The others name only a few of all possible parts. So they cover a * only with a wildcard.
	covered := func(p string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return matchParts(other, p) })
	}
	head, open := strings.CutSuffix(pattern, anyTail)
	if !open {
		return covered(pattern)
	}
	for p := head + anyPart; strings.Count(p, ".") < MaxSubjectParts; p += "." + anyPart {
		if !covered(p) {
			return false
		}
	}
	return true
}

// Subjects returns the patterns that m has for the field subject, ascending. It returns nil if that
// member has no operator like.
func (m *Matcher) Subjects() []string {
	if m.All() {
		return nil
	}
	if k := m.find([]byte(SubjectField)); k >= 0 && m.terms[k].op == opCondition {
		return slices.Clone(m.terms[k].cond.like)
	}
	return nil
}

// JoinSubjects returns the canonical text of a matcher that wants the messages which match both a
// matcher and one of some patterns. Without patterns, it wants what the matcher wants. The text is
// empty if it wants every message.
//
// The matcher may have the member subject only to exclude subjects with the operator not, or with the
// same patterns. Errors wrap ErrSubject or ErrMatcher.
func JoinSubjects(matcher string, patterns ...string) (string, error) {
	m, err := ParseMatcher(matcher)
	if err != nil {
		return "", err
	}
	if len(patterns) > 0 {
		if err := m.addSubjects(patterns); err != nil {
			return "", err
		}
	}
	if m.All() {
		return "", nil
	}
	joined := m.String()
	if len(joined) > MaxMatcherSize {
		return "", tooLong(len(joined))
	}
	return joined, nil
}

// addSubjects gives patterns to a matcher that is not shared yet.
func (m *Matcher) addSubjects(patterns []string) error {
	for _, pattern := range patterns {
		if err := ValidPattern(pattern); err != nil {
			return err
		}
	}
	patterns = slices.Compact(slices.Sorted(slices.Values(patterns)))
	if len(patterns) > MaxMatcherValues {
		return fmt.Errorf("%w: there are %d patterns, at most %d are allowed; use wildcards", ErrSubject, len(patterns), MaxMatcherValues)
	}
	p := scanner{kind: ErrMatcher}
	k := m.find([]byte(SubjectField))
	switch {
	case k < 0 && len(m.terms) == MaxMatcherTerms:
		return p.fail(0, ErrTooLarge, "a matcher has at most %d members, and the subjects need one", MaxMatcherTerms)
	case k < 0:
		m.terms = append(m.terms, term{name: SubjectField, op: opCondition, cond: &condition{}})
		m.terms[len(m.terms)-1].cond.setLike(patterns)
		m.sort()
	case m.terms[k].op == opCondition && (m.terms[k].cond.onlyNot() || slices.Equal(m.terms[k].cond.like, patterns)):
		m.terms[k].cond.setLike(patterns)
	default:
		p.enter(SubjectField)
		return p.fail(0, ErrDuplicate, "the matcher selects subjects too; give either subjects or this member")
	}
	return nil
}
