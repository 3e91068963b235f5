package realmcmd

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
)

// replacement replaces the lines from to to of a text.
type replacement struct {
	from, to int // from 0; to is not included
	lines    []string
}

// replacements returns the changes from base to next, in their order.
func replacements(base, next []byte) (list []replacement) {
	var open *replacement
	at := 0 // line of base
	lines := slices.Collect(strings.Lines(string(diff.Diff("base", base, "next", next))))
	for _, line := range lines[min(3, len(lines)):] { // the first three name the texts
		var count int
		switch {
		case strings.HasPrefix(line, "@@"):
			if _, err := fmt.Sscanf(line, "@@ -%d,%d", &at, &count); err == nil && count > 0 {
				at-- // an empty range names the line before it
			}
			open = nil
		case line[0] == ' ':
			at++
			open = nil
		default:
			if open == nil {
				list = append(list, replacement{from: at, to: at})
				open = &list[len(list)-1]
			}
			if line[0] == '-' {
				at++
				open.to = at
			} else {
				open.lines = append(open.lines, line[1:])
			}
		}
	}
	return list
}

// merge applies to base what changed in mine and in theirs. Where both changed the same lines in other
// ways, the result has both versions between markers, and conflicts counts these places.
func merge(base, mine, theirs []byte, theirName string) (merged []byte, conflicts int) {
	base, mine, theirs = ended(base), ended(mine), ended(theirs)
	lines := slices.Collect(strings.Lines(string(base)))
	a, b := replacements(base, mine), replacements(base, theirs)
	var out strings.Builder
	at := 0
	for len(a)+len(b) > 0 {
		// A region is a change with all changes of the other side that touch it.
		from := len(lines)
		if len(a) > 0 {
			from = a[0].from
		}
		if len(b) > 0 {
			from = min(from, b[0].from)
		}
		to, ours, others := from, 0, 0
		for grown := true; grown; {
			grown = false
			for ; ours < len(a) && a[ours].from <= to; ours++ {
				to, grown = max(to, a[ours].to), true
			}
			for ; others < len(b) && b[others].from <= to; others++ {
				to, grown = max(to, b[others].to), true
			}
		}
		out.WriteString(strings.Join(lines[at:from], ""))
		my, their := replaced(lines, from, to, a[:ours]), replaced(lines, from, to, b[:others])
		switch {
		case others == 0, my == their:
			out.WriteString(my)
		case ours == 0:
			out.WriteString(their)
		default:
			conflicts++
			fmt.Fprintf(&out, "<<<<<<< yours\n%s=======\n%s>>>>>>> %s\n", my, their, theirName)
		}
		at, a, b = to, a[ours:], b[others:]
	}
	out.WriteString(strings.Join(lines[at:], ""))
	return []byte(out.String()), conflicts
}

// replaced returns the lines of a region after the changes in it.
func replaced(lines []string, from, to int, list []replacement) string {
	var out strings.Builder
	for _, r := range list {
		out.WriteString(strings.Join(lines[from:r.from], "") + strings.Join(r.lines, ""))
		from = r.to
	}
	return out.String() + strings.Join(lines[from:to], "")
}

// ended returns a text whose last line has an end.
func ended(text []byte) []byte {
	if len(text) == 0 || bytes.HasSuffix(text, []byte("\n")) {
		return text
	}
	return append(slices.Clone(text), '\n')
}
