package lint

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A ratchet is a rule for the product's lines that older code still breaks. A list has the number of such lines in each file,
// such as "store/room.go 2". The numbers only fall.
type ratchet struct {
	file          string // the list
	fault, remedy string
	find          func(*source) (lines []int)
}

func (r ratchet) problems(all []*source, allowed map[string]int) (problems []string) {
	found := map[string]int{}
	for _, s := range all {
		if s.test() || s.generated || matches(s.dir(), []string{"integration/..."}) {
			continue
		}
		lines := r.find(s)
		found[s.path] = len(lines)
		if len(lines) > allowed[s.path] {
			problems = append(problems, fmt.Sprintf("%s: lines %v %s; %s %d of them", s.path, lines, r.fault, r.remedy, len(lines)-allowed[s.path]))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(allowed)) {
		if n := found[path]; n < allowed[path] {
			problems = append(problems, fmt.Sprintf("%s: only %d lines %s; lower its number in internal/lint/%s, or remove it at 0", path, n, r.fault, r.file))
		}
	}
	return problems
}

func (r ratchet) check(t *testing.T) {
	text, err := os.ReadFile(r.file)
	if err != nil {
		t.Fatal(err)
	}
	allowed := map[string]int{}
	for line := range strings.Lines(string(text)) {
		path, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if allowed[path], err = strconv.Atoi(number); err != nil {
			t.Fatalf("%s: %v", r.file, err)
		}
	}
	for _, problem := range r.problems(mustSources(t), allowed) {
		t.Error(problem)
	}
}
