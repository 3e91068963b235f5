package message

import (
	"slices"
	"strings"
)

// condition is the list or the operators of one member of a matcher. A field must satisfy each
// operator that is set.
type condition struct {
	is       []scalar   // ascending
	like     []string   // valid patterns, ascending
	set      patternSet // of like, if that has several
	min, max number     // zero if missing
	not      *condition
	test     op // of the operator exists or truthy, only while the term is parsed
}

func (c *condition) setLike(patterns []string) {
	if c.like, c.set = patterns, nil; len(patterns) > 1 {
		c.set = newPatternSet(patterns)
	}
}

// accepts reports whether the value of a field satisfies c.
func (c *condition) accepts(v *operand) bool {
	switch {
	case c.is != nil && !c.lists(v),
		c.like != nil && !c.likes(v),
		c.min.numeric() && (!v.numeric() || v.compare(c.min) < 0),
		c.max.numeric() && (!v.numeric() || v.compare(c.max) > 0):
		return false
	}
	return c.not == nil || !c.not.accepts(v)
}

// lists reports whether v is one of the values.
func (c *condition) lists(v *operand) bool {
	low, high := 0, len(c.is)
	for high-low > 2 { // by hand: with slices.BinarySearchFunc the batch would escape to the heap
		if mid := (low + high) / 2; compareScalars(c.is[mid], v.scalar) > 0 {
			high = mid
		} else {
			low = mid
		}
	}
	return slices.Contains(c.is[low:high], v.scalar)
}

// likes reports whether v is a subject that matches one of the patterns.
func (c *condition) likes(v *operand) bool {
	if c.set != nil {
		return v.subject() && c.set.matches(v)
	}
	return v.subject() && v.matches(c.like[0])
}

func (c *condition) ranged() bool { return c.min.numeric() || c.max.numeric() }

// onlyNot reports whether c has no operator but not. Then an absent field satisfies it.
func (c *condition) onlyNot() bool { return c.is == nil && c.like == nil && !c.ranged() }

// oneList reports whether c has only values, or only patterns.
func (c *condition) oneList() bool {
	return (c.is == nil) != (c.like == nil) && !c.ranged() && c.not == nil
}

// parseCondition reads a value, a list or an object of operators. negated says that it follows not.
func parseCondition(p *scanner, negated bool) (c *condition, err error) {
	c = &condition{}
	if p.space() != '{' {
		c.is, err = parseList(p, parseScalar, compareScalars)
		return c, err
	}
	begin := p.pos
	var seen []string
	err = p.object(func(at int, name string) error {
		if slices.Contains(seen, name) {
			return p.fail(at, ErrDuplicate, "the operator %s is there twice", name)
		}
		seen = append(seen, name)
		if err := p.expect(':'); err != nil {
			return err
		}
		return c.parseOperator(p, at, name, negated)
	})
	switch {
	case err != nil:
		return nil, err
	case seen == nil:
		return nil, p.fail(begin, ErrValue, "the object has no operator; use is, like, min, max, not or exists")
	case c.test != 0 && (negated || len(seen) > 1):
		return nil, p.fail(begin, ErrValue, "exists and truthy stand alone; they take no other operator, and false in place of not")
	case c.min.numeric() && c.max.numeric() && c.min.compare(c.max) > 0:
		return nil, p.fail(begin, ErrValue, "min is above max, so no number is in the range")
	}
	return c, nil
}

// parseOperator reads the value of the operator whose name begins at the position at.
func (c *condition) parseOperator(p *scanner, at int, name string, negated bool) (err error) {
	switch name {
	case "is":
		c.is, err = parseList(p, parseScalar, compareScalars)
	case "like":
		var patterns []string
		patterns, err = parseList(p, parsePattern, strings.Compare)
		c.setLike(patterns)
	case "min":
		c.min, err = parseNumber(p)
	case "max":
		c.max, err = parseNumber(p)
	case "not":
		if negated {
			return p.fail(at, ErrValue, "not cannot contain another not")
		}
		c.not, err = parseCondition(p, true)
	case existsOperator, truthyOperator:
		p.space()
		value := p.word("true")
		if !value && !p.word("false") {
			return p.fail(p.pos, ErrValue, "%s takes true or false, not %s", name, p.found())
		}
		c.test = testOf(name, value)
	default:
		err = p.fail(at, ErrName, "%.40q is not an operator; use is, like, min, max, not or exists. Matchers do not look into nested messages", name)
	}
	return err
}

func parsePattern(p *scanner) (string, error) {
	p.space()
	return parsedText(p, func(pattern string) (string, string) { return pattern, patternProblem(pattern) })
}

// parseList reads one entry, or a list of entries. It returns them ascending, each once.
func parseList[T comparable](p *scanner, entry func(*scanner) (T, error), compare func(a, b T) int) ([]T, error) {
	if p.space(); !p.take('[') {
		v, err := entry(p)
		return []T{v}, err
	}
	if p.space() == ']' {
		return nil, p.fail(p.pos, ErrValue, "the list is empty")
	}
	var list []T
	for {
		if p.space(); len(list) == MaxMatcherValues {
			return nil, p.fail(p.pos, ErrTooLarge, "a list has at most %d entries", MaxMatcherValues)
		}
		v, err := entry(p)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
		if p.space(); p.take(']') {
			slices.SortFunc(list, compare)
			return slices.Compact(list), nil
		}
		if err := p.expect(','); err != nil {
			return nil, err
		}
	}
}

// appendTo appends the canonical text. Saved states and pages hold that text, so it never changes.
// A single value stands alone only after not, because as a member it has another meaning.
func (c *condition) appendTo(dst []byte, negated bool) []byte {
	if c.is != nil && c.oneList() && (negated || len(c.is) > 1) {
		return appendList(dst, c.is, appendScalar)
	}
	open := len(dst)
	if c.is != nil {
		dst = appendList(append(dst, `,"is":`...), c.is, appendScalar)
	}
	if c.like != nil {
		dst = appendList(append(dst, `,"like":`...), c.like, appendQuoted)
	}
	if c.min.numeric() {
		dst = appendScalar(append(dst, `,"min":`...), scalar{number: c.min})
	}
	if c.max.numeric() {
		dst = appendScalar(append(dst, `,"max":`...), scalar{number: c.max})
	}
	if c.not != nil {
		dst = c.not.appendTo(append(dst, `,"not":`...), true)
	}
	dst[open] = '{' // in place of the first comma
	return append(dst, '}')
}

// appendList appends a list, or its only entry.
func appendList[T any](dst []byte, list []T, entry func([]byte, T) []byte) []byte {
	if len(list) == 1 {
		return entry(dst, list[0])
	}
	open := len(dst)
	for _, v := range list {
		dst = entry(append(dst, ','), v)
	}
	dst[open] = '['
	return append(dst, ']')
}
