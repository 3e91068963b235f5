//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestRealmCommands edits the realm of servers of release 0.1.0, and of a realm in which one
// server still runs it. No message is deleted without a flag, and what such a server does not know is
// refused.
func TestRealmCommands(t *testing.T) {
	both(t)
	for _, test := range []struct {
		name    string
		old     int // how many servers run release 0.1.0
		refused string
	}{
		{"release 0.1.0", 3, "runs an earlier version, which cannot do this"},
		{"one server of release 0.1.0", 1, "these do not answer, or must be upgraded first: s3"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.old < 3 {
				mixes(t, "0.1.0")
			}
			t.Parallel()
			f := prepare(t, *newProgram)
			for _, n := range f.Nodes[3-test.old:] {
				n.Program = programOf("0.1.0")
			}
			f.StartAll()
			clusters := []harness.Cluster{{Name: "one"}, {Name: "two"}, {Name: "three"}}
			f.Apply(harness.Definition(clusters...))
			for _, c := range clusters { // the clusters have different leaders
				run(t, *newProgram, f, "pub", c.Name, "hi")
			}
			less := write(t, "less.yaml", harness.Definition())
			r := try(t, *newProgram, f, "realm", "apply", less)
			if r.code != 1 || !strings.Contains(r.errors, "(WOULD_DELETE)") || strings.Count(r.errors, "deletes 1 message") < 3 || strings.Contains(r.errors, "may delete") {
				t.Errorf("a definition that deletes messages: %+v", r)
			}
			if r := try(t, *newProgram, f, "realm", "lock"); r.code != 1 || !strings.Contains(r.errors, test.refused) {
				t.Errorf("realm lock: %+v", r)
			}
			if r := try(t, *newProgram, f, "realm", "history"); (r.code == 0) != (test.old < 3) {
				t.Errorf("realm history: %+v", r)
			}
			more := write(t, "more.yaml", harness.Definition(append(clusters, harness.Cluster{Name: "four"})...))
			run(t, *newProgram, f, "realm", "apply", more)
			if out := run(t, *newProgram, f, "realm", "diff"); !strings.Contains(out, "clusters[four]") {
				t.Errorf("realm diff: %s", out)
			}
			run(t, *newProgram, f, "realm", "rollback", "1", "--yes")
			if out := run(t, *newProgram, f, "realm", "get"); out != harness.Definition(clusters...) {
				t.Errorf("after the rollback: %s", out)
			}
		})
	}
}
