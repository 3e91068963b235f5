package lint

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	// maxWidth is how many characters a line of the product may have. A tab is one.
	maxWidth = 160
	// wideFile lists the files that had wider lines before this rule, and how many. The numbers only fall.
	wideFile = "wide.txt"
)

// widthProblems compares the wide lines of the product's files with the numbers that are allowed.
func widthProblems(all []*source, allowed map[string]int) (problems []string) {
	wide := map[string][]int{}
	for _, s := range all {
		if s.test() || s.generated || matches(s.dir(), []string{"integration/..."}) {
			continue
		}
		for i, line := range strings.Split(s.text, "\n") {
			if utf8.RuneCountInString(line) > maxWidth {
				wide[s.path] = append(wide[s.path], i+1)
			}
		}
		if lines := wide[s.path]; len(lines) > allowed[s.path] {
			problems = append(problems, fmt.Sprintf("%s: lines %v are wider than %d characters; wrap %d of them",
				s.path, lines, maxWidth, len(lines)-allowed[s.path]))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(allowed)) {
		if n := len(wide[path]); n < allowed[path] {
			problems = append(problems, fmt.Sprintf("%s has only %d wide lines; lower its number in internal/lint/%s, or remove it at 0", path, n, wideFile))
		}
	}
	return problems
}

func TestNoNewWideLines(t *testing.T) {
	text, err := os.ReadFile(wideFile)
	if err != nil {
		t.Fatal(err)
	}
	allowed := map[string]int{}
	for line := range strings.Lines(string(text)) {
		path, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if allowed[path], err = strconv.Atoi(number); err != nil {
			t.Fatalf("%s: %v", wideFile, err)
		}
	}
	for _, problem := range widthProblems(mustSources(t), allowed) {
		t.Error(problem)
	}
}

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
		if got := widthProblems([]*source{s}, map[string]int{tc.path: tc.allowed}); len(got) != tc.problems {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}
