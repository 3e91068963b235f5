//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// The releases up to 0.3.0 have only grpc-go. Their servers ignore the mark of the lean transport, and their clients do not send it.
func TestTransportsBesideEachRelease(t *testing.T) {
	both(t)
	for _, release := range releases {
		program := programOf(release)
		for role, pair := range map[string]struct{ client, server string }{"client": {program, *newProgram}, "server": {*newProgram, program}} {
			t.Run(role+" of "+release, func(t *testing.T) {
				f := harness.New(t, 1)
				f.Nodes[0].Program = pair.server
				f.StartAll()
				f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1"}}))
				long := strings.Repeat("x", 100_000)
				run(t, pair.client, f, "pub", "main", "--jsonl", write(t, "in.jsonl", strings.Repeat(`{"text":"`+long+`"}`+"\n", 60))) // more than a window
				if got := run(t, pair.client, f, "sub", "main", "--ack", "--count", "60", "-o", "json"); strings.Count(got, long) != 60 {
					t.Errorf("%d messages have arrived", strings.Count(got, long))
				}
				if r := try(t, pair.client, f, "pub", "mian", "one"); r.code == 0 || !strings.Contains(r.errors, `no endpoint "mian"`) {
					t.Errorf("the error of the server has not arrived: %d, %s", r.code, r.errors)
				}
			})
		}
	}
}
