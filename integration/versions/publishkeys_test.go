//go:build versions

package versions

import (
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// While a server of release 0.2.0 leads or follows, a message with a publish key is refused, and not stored.
func TestPublishKeyBesidePreviousRelease(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, programOf("0.2.0"))
	f.StartAll()
	f.Apply(levelRealm)
	keyed := []string{"pub", "orders", "one", "--publish-key", "k"}
	refuses(t, *newProgram, f, "knows no publish keys", keyed...)

	restartAs(*newProgram, f.Nodes[:2]...)
	run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	refuses(t, *newProgram, f, ": s3;", keyed...)

	restartAs(*newProgram, f.Nodes[2])
	run(t, *newProgram, f, keyed...)
	run(t, *newProgram, f, keyed...)
	f.AwaitPending("orders", harness.Standard, 1)
	f.AwaitIdentical("main")
}
