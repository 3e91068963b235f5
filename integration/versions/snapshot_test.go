//go:build versions

package versions

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// TestSnapshotsBetweenVersions stops a server for longer than the others keep their log for
// it. It runs another version than the others, and gets a snapshot from them.
func TestSnapshotsBetweenVersions(t *testing.T) {
	for _, tc := range []struct {
		name           string
		others, behind string
	}{{"new to old", *newProgram, *oldProgram}, {"old to new", *oldProgram, *newProgram}} {
		t.Run(tc.name, func(t *testing.T) {
			f := prepare(t, tc.others)
			away := f.Nodes[2]
			away.Program = tc.behind
			f.StartAll()
			f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
			h := harness.NewHistory(t)
			away.Kill()
			// The others keep 256 MiB for it. They forget more at a checkpoint some seconds later.
			for _, load := range []harness.Load{{Size: 64 << 10, Limit: 6000}, {Size: 1000, Rate: 500, Limit: 2000}} {
				if err := h.Publish(f.Client(), "main", load).Wait(within(t, 5*time.Minute)); err != nil {
					t.Fatal(err)
				}
			}
			away.Start()
			f.AwaitIdentical("main")
			if !strings.Contains(f.Nodes[0].LogText()+f.Nodes[1].LogText(), `msg="sending snapshot"`) {
				t.Error("no snapshot was sent, so this test shows nothing")
			}
			h.Subscribe(f.Client(), "main")
			h.Finish()
		})
	}
}
