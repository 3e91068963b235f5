package lint

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// oldCommit is release 0.6.0. No later release has added a line that breaks a lineRule.
const oldCommit = "ce69a61e"

// A lineRule is a rule for the product's lines that older code still breaks. A line may break it only if oldCommit
// has the same line. For example, a wide line may move to another file, but a change or a copy of it must be wrapped.
type lineRule struct {
	advice string
	find   func(*source) (lines []int)
}

// A brokenLine breaks a lineRule. Its text has single spaces, because gofmt aligns a line with its neighbours.
type brokenLine struct{ place, text string }

func (r lineRule) broken(all []*source) (found []brokenLine) {
	for _, s := range all {
		if s.test() || s.generated || matches(s.dir(), []string{"integration/..."}) {
			continue
		}
		lines := strings.Split(s.text, "\n")
		for _, n := range r.find(s) {
			found = append(found, brokenLine{fmt.Sprintf("%s:%d", s.path, n), strings.Join(strings.Fields(lines[n-1]), " ")})
		}
	}
	return found
}

func (r lineRule) problems(present, old []*source) (problems []string) {
	allowed := map[string]int{}
	for _, line := range r.broken(old) {
		allowed[line.text]++
	}
	places := map[string][]string{}
	for _, line := range r.broken(present) {
		places[line.text] = append(places[line.text], line.place)
		if len(places[line.text]) > allowed[line.text] {
			problems = append(problems, strings.Join(places[line.text], " or ")+": "+r.advice)
		}
	}
	return problems
}

func (r lineRule) check(t *testing.T) {
	if err := exec.Command("git", "-C", root, "cat-file", "-e", oldCommit).Run(); err != nil {
		//lint:ignore house go test must pass in an archive or a shallow clone; .ci/run fails there
		t.Skipf("this check needs Git and the commit %s: %v", oldCommit, err)
	}
	old, err := oldSources()
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range r.problems(mustSources(t), old) {
		t.Error(problem)
	}
}

// oldSources parses the Go files of oldCommit once, without the tests.
var oldSources = sync.OnceValues(func() (all []*source, err error) {
	archive, err := exec.Command("git", "-C", root, "archive", oldCommit, "*.go").Output()
	if err != nil {
		return nil, fmt.Errorf("git archive %s: %w", oldCommit, err)
	}
	files := tar.NewReader(bytes.NewReader(archive))
	for {
		file, err := files.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		if file.Typeflag != tar.TypeReg || strings.HasSuffix(file.Name, "_test.go") {
			continue
		}
		content, err := io.ReadAll(files)
		if err != nil {
			return nil, err
		}
		s, err := parse(file.Name, content)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
})
