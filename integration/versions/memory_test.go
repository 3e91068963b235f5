//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestUpgradeFromSavedStates upgrades a realm with a cluster in memory, as
// docs/operate/upgrading.md says: release 0.1.0 saves all clusters when it stops, and this
// one loads them.
func TestUpgradeFromSavedStates(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, programOf("0.1.0"))
	f.Tolerate("may have forgotten")
	f.StartAll()
	definition := harness.Definition(harness.Cluster{Name: "volatile", Durability: "memory"}, harness.Cluster{Name: "safe"})
	f.Apply(definition)
	run(t, programOf("0.1.0"), f, "pub", "volatile", "one", "two", "three")
	run(t, programOf("0.1.0"), f, "pub", "safe", "four", "five")
	run(t, programOf("0.1.0"), f, "sub", "volatile", "--ack", "--count", "1")
	f.StopBy(func() { run(t, programOf("0.1.0"), f, "server", "shutdown", "--all", "--save") }, f.Nodes...)
	for _, n := range f.Nodes {
		n.Program = *newProgram
		n.StartWith("--load")
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
	f.AwaitPending("volatile", harness.Standard, 2)
	f.AwaitPending("volatile", harness.Shared, 3)
	f.AwaitPending("safe", harness.Standard, 2)
	run(t, *newProgram, f, "pub", "volatile", "six")
	got := run(t, *newProgram, f, "sub", "volatile", "--ack", "--count", "3")
	for i, want := range []string{"two", "three", "six"} {
		if line := strings.Split(got, "\n")[i]; !strings.Contains(line, want) {
			t.Errorf("message %d is %q, want %q", i, line, want)
		}
	}
}
