package message

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Hint points to an operator that the author of a matcher probably means.
type Hint struct {
	// Text says what a member does, and what to write instead.
	Text string
	// Weak means that the member is usually right. Show the hint only if the matcher has found nothing.
	Weak bool
}

// Hints returns a hint for each member that is easily misread, ascending by name: a string with wildcards, and an integer.
func (m *Matcher) Hints() (hints []Hint) {
	if m.All() {
		return nil
	}
	for _, t := range m.terms {
		var does, operator string
		switch {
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

const (
	// maxWarnings bounds the result of Warnings. A matcher may have thousands of patterns.
	maxWarnings = 16
	// maxOffered bounds the patterns of endpoints with which each pattern is compared. With more, there is no such warning.
	maxOffered = 256
	// offeredShown bounds the patterns of endpoints that a warning names.
	offeredShown = 4
)

// Warnings returns the probable mistakes in the selection of a durable, a link or a browser: in the text of its matcher, and in
// its patterns for the subject. Each says what to write instead. Warnings include the hints that are not weak, and ignore a
// matcher or a pattern that is not valid.
//
// offered has the patterns of all subjects that reach the store. It is nil if any subject may.
func Warnings(matcher string, subjects, offered []string) (warnings []string) {
	add := func(text string) {
		if text != "" && len(warnings) < maxWarnings && !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	if m, err := ParseMatcher(matcher); err == nil {
		for _, h := range m.Hints() {
			if !h.Weak {
				add(h.Text)
			}
		}
		for i := range m.terms {
			m.terms[i].warn(offered, add)
		}
		warnOfRounding(matcher, add)
	}
	for _, pattern := range subjects {
		if patternProblem(pattern) == "" {
			add(patternWarning(pattern, offered))
		}
	}
	return warnings
}

// warn adds the warnings about one member.
func (t *term) warn(offered []string, add func(string)) {
	if strings.Contains(t.name, ".") {
		add(fmt.Sprintf("%q names a top-level field with a dot in its name, because matchers do not look into nested messages; "+
			"if the field is nested, let the publisher copy it to the top level", t.name))
	}
	if t.name != SubjectField {
		offered = nil
	} else if t.op == opString && isSubject(t.text) {
		if meant := respelled(t.text); meant != t.text {
			add(fmt.Sprintf(`%q is compared as it is, without wildcards; to match a pattern, write {"subject":{"like":%s}}`, t.text, appendQuoted(nil, meant)))
		} else {
			add(outside(t.text, offered))
		}
	}
	for c := t.cond; c != nil; c, offered = c.not, nil {
		for _, pattern := range c.like {
			add(patternWarning(pattern, offered))
		}
	}
}

// patternWarning returns why a valid pattern does not match what its author means, or "".
func patternWarning(pattern string, offered []string) string {
	pieces := strings.FieldsFunc(pattern, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	switch meant := respelled(pattern); {
	case len(pieces) > 1:
		return fmt.Sprintf("%q is one pattern, and matches only subjects with these commas or spaces; give several patterns as a list, such as [%q, %q]",
			pattern, respelled(pieces[0]), respelled(pieces[1]))
	case len(pieces) == 1 && pieces[0] != pattern:
		return fmt.Sprintf("%q matches only subjects with these commas or spaces; write %q", pattern, respelled(pieces[0]))
	case meant != pattern:
		more := ""
		if strings.Contains(pattern, "#.") || strings.Contains(pattern, "#/") {
			more = ", and a further pattern for each other number of parts"
		}
		return fmt.Sprintf("%q matches # and + only as they are: the wildcards are * for one part, and > for the rest; write %q%s", pattern, meant, more)
	case strings.HasPrefix(pattern, "%") || strings.HasSuffix(pattern, "%"):
		return fmt.Sprintf("%q matches %% only as it is: the wildcards are * and >, and stand for whole parts between dots, as in orders.*.new", pattern)
	}
	return outside(pattern, offered)
}

// respelled returns a pattern of AMQP or MQTT with the wildcards of this package. It returns any other pattern as it is.
func respelled(pattern string) string {
	foreign := func(part string) bool { return part == "#" || part == "+" }
	parts := strings.Split(pattern, ".")
	if !slices.ContainsFunc(parts, foreign) {
		parts = strings.Split(pattern, "/")
	}
	if !slices.ContainsFunc(parts, foreign) {
		return pattern
	}
	for i, part := range parts {
		if part == "#" && i == len(parts)-1 {
			parts[i] = anyTail
		} else if foreign(part) {
			parts[i] = anyPart
		}
	}
	return strings.Join(parts, ".")
}

// outside returns a warning if a pattern has no subject in common with the offered ones, and otherwise "".
func outside(pattern string, offered []string) string {
	overlaps := func(other string) bool {
		_, ok := Overlap(pattern, other)
		return ok
	}
	if len(offered) == 0 || len(offered) > maxOffered || slices.ContainsFunc(offered, overlaps) {
		return ""
	}
	shown := strings.Join(offered[:min(len(offered), offeredShown)], ", ")
	if len(offered) > offeredShown {
		shown += ", ..."
	}
	return fmt.Sprintf("%q matches none of the subjects that lead to the store (%s); correct it, or add it to the subjects of an endpoint", pattern, shown)
}

// warnOfRounding adds a warning for each number of a valid matcher whose canonical text has other digits.
func warnOfRounding(matcher string, add func(string)) {
	p := scanner{kind: ErrMatcher, s: []byte(matcher)}
	for c := p.space(); p.pos < len(p.s); c = p.space() {
		at := p.pos
		if c == '"' {
			_, _ = p.text() // the matcher is valid
		} else if beginsNumber(c) {
			n, _ := parseNumber(&p) // likewise
			if typed, read := matcher[at:p.pos], string(appendScalar(nil, scalar{number: n})); significant(typed) != significant(read) {
				add(fmt.Sprintf("%.40s is rounded to %s: only an integer of 64 bits, without a point or an exponent, keeps all its digits", typed, read))
			}
		}
		p.pos = max(p.pos, at+1)
	}
}

// significant returns the digits of a number, without the zeros at their ends.
func significant(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
