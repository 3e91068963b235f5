//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// Servers of this version serve browsers while one of release 0.1.0 leads. Read replicas
// wait until all servers know them.
func TestBrowseBesideFirstRelease(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	for _, n := range f.Nodes[:1] {
		n.Program = programOf("0.1.0")
	}
	f.StartAll()
	definition := harness.Definition(harness.Cluster{Name: "main"})
	f.Apply(definition)
	for _, text := range []string{"one", "two", "three"} {
		if text == "two" && !strings.Contains(run(t, *newProgram, f, "status"), "led by s1") {
			run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
		}
		run(t, *newProgram, f, "pub", "main", text)
		if got := run(t, *newProgram, f, "browse", "main"); !strings.Contains(got, text) {
			t.Errorf("%s is confirmed, and browse prints\n%s", text, got)
		}
	}
	file := write(t, "realm.yaml", strings.Replace(definition, "server: s2", "server: s2, voter: true", 1))
	if r := try(t, *newProgram, f, "realm", "apply", file); r.code != 1 || !strings.Contains(r.errors, ".voter: ") {
		t.Errorf("a definition with voter is applied, or refused for another reason:\n%s%s", r.output, r.errors)
	}
}

// Release 0.2.0 ignores fields that it does not know. It must neither take the ids for a whole purge, nor
// show held messages as free.
func TestSingleMessagesAtPreviousRelease(t *testing.T) {
	both(t)
	f := prepare(t, programOf("0.2.0"))
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main"}))
	run(t, *newProgram, f, "pub", "main", "one", "two")
	for _, args := range [][]string{{"durable", "purge", "main", harness.Shared, "--ids", "1", "--yes"}, {"browse", "main", "--durable", harness.Shared, "--free"}} {
		if r := try(t, *newProgram, f, args...); r.code != 1 || !strings.Contains(r.errors, "UNSUPPORTED") {
			t.Errorf("%v ends with status %d:\n%s%s", args, r.code, r.output, r.errors)
		}
	}
	if got := run(t, *newProgram, f, "browse", "main", "--durable", harness.Shared); !strings.Contains(got, "one") || !strings.Contains(got, "two") {
		t.Errorf("the durable has\n%s", got)
	}
}
