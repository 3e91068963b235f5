// Package pattern reads the regular expressions with which RabbitMQ selects names: in policies, permissions and queries.
//
// RabbitMQ has those of PCRE, and Go's have no look-arounds. People use these to exclude names, in the three forms that [Compile] knows.
package pattern

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

const (
	// A pattern may compile to two instructions for each of its bytes, and to allowance more.
	allowance = 4096
	// maxCostlyParts bounds the look-arounds and Unicode classes of a pattern. These cost much before its size is known.
	maxCostlyParts = 100
)

// ErrLarge refuses a pattern that would take too much memory.
var ErrLarge = errors.New("its pattern is too complex; replace counts such as {1000} with + or *, and use fewer look-arounds and Unicode classes")

// Pattern selects the names that match want, and none of unwanted.
type Pattern struct {
	want     *regexp.Regexp
	unwanted []*regexp.Regexp
	Size     int // about the number of its instructions
}

// Matches reports whether the pattern selects a name. A match in any part of the name counts.
func (p Pattern) Matches(name string) bool {
	return p.want.MatchString(name) && !slices.ContainsFunc(p.unwanted, func(r *regexp.Regexp) bool { return r.MatchString(name) })
}

// Compile reads the syntax of RE2, and also ^(?!X)..., ...(?<!X)$ and ^((?!X).)*$.
func Compile(text string) (Pattern, error) { return compile(text, "") }

// CompileAnyCase is [Compile] for a pattern that ignores the case of letters.
func CompileAnyCase(text string) (Pattern, error) { return compile(text, "(?i)") }

func compile(text, flags string) (p Pattern, err error) {
	if strings.Count(strings.ToLower(text), `\p`)+strings.Count(text, "(?!")+strings.Count(text, "(?<!") > maxCostlyParts {
		return p, ErrLarge
	}
	room := 2*len(text) + allowance
	var unwanted []string
	behind := map[int]string{} // the flags that hold for a look-behind, by its place in unwanted
	for parts := split(text); !slices.Contains(parts, "|") && len(parts) > 1; parts = split(text) {
		last := len(parts) - 1
		if x, ok := inside(parts[1], "(?!"); ok && parts[0] == "^" && !repeats(parts[2:]) {
			unwanted, text = append(unwanted, "^(?:"+x+")"), strings.Join(slices.Delete(parts, 1, 2), "")
		} else if x, ok := inside(parts[last-1], "(?<!"); ok && parts[last] == "$" {
			behind[len(unwanted)] = flagsIn(parts)
			unwanted, text = append(unwanted, "(?:"+x+")$"), strings.Join(slices.Delete(parts, last-1, last), "")
		} else if x, ok := nowhere(parts); ok {
			unwanted, text = append(unwanted, x), ""
		} else {
			break
		}
	}
	p.Size, err = sizeOf(append(unwanted, text), room)
	if err != nil {
		return p, err
	}
	for i, x := range unwanted {
		r, err := regexp.Compile(flags + behind[i] + x)
		if err != nil {
			return p, err
		}
		p.unwanted = append(p.unwanted, r)
	}
	p.want, err = regexp.Compile(flags + text)
	return p, err
}

// onlyFlags matches a group such as (?i), which sets flags for the rest of an expression.
var onlyFlags = regexp.MustCompile(`^\(\?[imsU-]+\)$`)

// flagsIn returns those of the outermost parts of an expression that set flags.
func flagsIn(parts []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return !onlyFlags.MatchString(part) }), "")
}

// sizeOf refuses expressions that together compile to more than room instructions.
// The compiler writes each repetition out, so 3 KB of text could take 100 MB in each copy.
func sizeOf(expressions []string, room int) (size int, _ error) {
	for _, text := range expressions {
		r, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			return 0, err
		}
		size += instructions(r)
		if size > room {
			return 0, ErrLarge
		}
	}
	return size, nil
}

// instructions estimates the size of a compiled expression. The parser bounds the product of nested counts.
func instructions(r *syntax.Regexp) int {
	const runesOfInstruction = 10 // these take as much memory
	if r.Op == syntax.OpLiteral {
		return len(r.Rune)
	}
	n := 1 + len(r.Rune)/runesOfInstruction
	for _, sub := range r.Sub {
		n += instructions(sub)
	}
	if r.Op == syntax.OpRepeat {
		n *= max(r.Min, r.Max, 1)
	}
	return n
}

// nowhere returns the X of ^((?!X).)*$.
func nowhere(parts []string) (x string, ok bool) {
	if len(parts) != 4 || parts[0] != "^" || parts[2] != "*" || parts[3] != "$" {
		return "", false
	}
	group, _ := inside(parts[1], "(")
	if inner := split(strings.TrimPrefix(group, "?:")); len(inner) == 2 && inner[1] == "." {
		return inside(inner[0], "(?!")
	}
	return "", false
}

func repeats(parts []string) bool { return len(parts) > 0 && strings.Contains("*+?{", parts[0]) }

// inside returns the content of a group that begins with open.
func inside(group, open string) (string, bool) {
	content, begins := strings.CutPrefix(group, open)
	content, ends := strings.CutSuffix(content, ")")
	return content, begins && ends
}

// split cuts an expression into its outermost groups, classes, escapes and bytes.
func split(text string) (parts []string) {
	depth, begin, class := 0, 0, -1 // class is where the members of an open class begin
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i = min(i+1, len(text)-1)
		case class >= 0:
			if c == '^' && text[i-1] == '[' && i == class {
				class++
			} else if c == ']' && i > class {
				class = -1
			}
		case c == '[':
			class = i + 1
		case c == '(':
			depth++
		case c == ')':
			depth--
		}
		if depth <= 0 && class < 0 || i == len(text)-1 {
			parts, begin = append(parts, text[begin:i+1]), i+1
		}
	}
	return parts
}
