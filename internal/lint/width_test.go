package lint

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

// maxWidth is how many characters a line of the product may have. A tab is one.
const maxWidth = 160

var width = ratchet{file: "wide.txt", fault: fmt.Sprintf("are wider than %d characters", maxWidth), remedy: "wrap", find: wideLines}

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
	for _, tc := range []struct {
		path                     string
		width, allowed, problems int
	}{
		{"store/x.go", maxWidth, 0, 0},
		{"store/x.go", maxWidth + 1, 0, 1},
		{"store/x.go", maxWidth + 1, 1, 0},
		{"store/x.go", maxWidth, 1, 1},
		{"store/x_test.go", maxWidth + 1, 0, 0},
		{"integration/sim/x.go", maxWidth + 1, 0, 0},
	} {
		s, err := parse(tc.path, []byte("package x\n//"+strings.Repeat("─", tc.width-2)+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := width.problems([]*source{s}, map[string]int{tc.path: tc.allowed}); len(got) != tc.problems {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}
