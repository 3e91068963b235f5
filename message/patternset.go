package message

import (
	"slices"
	"strings"
)

// patternSet compares a subject with all patterns of a list at once, part by part. It has an element for each
// position. A mask has a bit for each pattern; MaxMatcherValues are that many.
type patternSet []position

// position says what the patterns have at one position.
type position struct {
	words []word // ascending
	any   uint64 // the patterns with * here
	tails uint64 // with >
	ends  uint64 // whose last part is here
}

// word is a part without wildcards, and the patterns that have it.
type word struct {
	text     string
	patterns uint64
}

func newPatternSet(patterns []string) (set patternSet) {
	for k, rest := range patterns {
		for i, bit := 0, uint64(1)<<k; rest != ""; i++ {
			if i == len(set) {
				set = append(set, position{})
			}
			var part string
			part, rest = cutPart(rest)
			set[i].add(part, bit, rest == "")
		}
	}
	return set
}

func (p *position) add(part string, bit uint64, last bool) {
	switch part {
	case anyTail:
		p.tails |= bit
	case anyPart:
		p.any |= bit
	default:
		at, found := p.find(part)
		if !found {
			p.words = slices.Insert(p.words, at, word{text: part})
		}
		p.words[at].patterns |= bit
	}
	if last {
		p.ends |= bit
	}
}

// find searches by hand, because slices.BinarySearchFunc takes twice as long.
func (p *position) find(part string) (at int, found bool) {
	for high := len(p.words); at < high; {
		mid := (at + high) / 2
		switch c := strings.Compare(p.words[mid].text, part); {
		case c == 0:
			return mid, true
		case c < 0:
			at = mid + 1
		default:
			high = mid
		}
	}
	return at, false
}

// matches reports whether a subject matches one of the patterns.
func (set patternSet) matches(v *operand) bool {
	alive := ^uint64(0)
	for i := range int(v.parts) {
		if i == len(set) || alive == 0 {
			return false
		}
		p := &set[i]
		if alive&p.tails != 0 {
			return true
		}
		fits := p.any
		if at, found := p.find(v.part(i)); found {
			fits |= p.words[at].patterns
		}
		alive &= fits
	}
	return alive&set[v.parts-1].ends != 0
}
