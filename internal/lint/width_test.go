package lint

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

// maxWidth is how many characters a line of the product may have. A tab is one.
const maxWidth = 160

var width = lineRule{advice: fmt.Sprintf("a new line is wider than %d characters; wrap it", maxWidth), find: wideLines}

func wideLines(s *source) (lines []int) {
	for i, line := range strings.Split(s.text, "\n") {
		if utf8.RuneCountInString(line) > maxWidth {
			lines = append(lines, i+1)
		}
	}
	return lines
}

func TestNoNewWideLines(t *testing.T) { width.check(t) }

func TestWidthSeesPlantedLines(t *testing.T) {
	file := func(path, lines string) []*source {
		s, err := parse(path, []byte("package x\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		return []*source{s}
	}
	full := "//" + strings.Repeat("─", maxWidth-2)
	old := full + "o"
	for _, tc := range []struct {
		name, path, lines string
		problems          int
	}{
		{"at the limit", "store/x.go", full, 0},
		{"new in place of the old", "store/x.go", full + "n", 1},
		{"old", "store/x.go", old, 0},
		{"moved and indented", "realm/y.go", "\t" + old, 0},
		{"copied", "store/x.go", old + "\n" + old, 1},
		{"in a test", "store/x_test.go", full + "n", 0},
		{"in a rig", "integration/sim/x.go", full + "n", 0},
	} {
		if got := width.problems(file(tc.path, tc.lines), file("store/x.go", old)); len(got) != tc.problems {
			t.Errorf("%s: %q, want %d problems", tc.name, got, tc.problems)
		}
	}
}
