//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestHeadersBeyondTheFirstRelease publishes headers that release 0.1.0 refuses
// from clients, through a leader of this version. A follower of release 0.1.0 must
// store them, and its servers and commands must deliver them.
func TestHeadersBeyondTheFirstRelease(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Nodes[2].Program = programOf("0.1.0")
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Weight: 2}))
	f.Nodes[2].Stop() // it hands leadership over, if it leads
	f.Nodes[2].Start()
	f.Nodes[2].Ready()
	run(t, *newProgram, f, "sub", "main", "--durable", "odd", "--kind", "shared", "--match", `{"n":1}`, "--idle-timeout", "10ms")
	lines := write(t, "in.jsonl", `{"n":1}`+"\n"+`{"n":2}`+"\n")
	run(t, *newProgram, f, "pub", "main", "--jsonl", lines, "--header", "_trace=abc")
	f.AwaitIdentical("main")
	for _, n := range f.Nodes[:2] {
		n.Stop()
		n.Program = programOf("0.1.0")
		n.Start()
		n.Ready()
	}
	f.AwaitIdentical("main")
	for _, program := range []string{programOf("0.1.0"), *newProgram} {
		for durable, count := range map[string]int{"odd": 1, harness.Standard: 2} {
			got := run(t, program, f, "sub", "main", "--durable", durable, "--idle-timeout", "500ms", "-o", "json")
			if n := strings.Count(got, `"_trace":"abc"`); n != count {
				t.Errorf("durable %s delivers %d messages with the header, want %d:\n%s", durable, n, count, got)
			}
		}
	}
}
