//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// The client of each version moves more than a window through the server of the other one, and gets its errors.
func TestTransportsBesideLastRelease(t *testing.T) {
	both(t)
	for role, pair := range map[string]struct{ client, server string }{"client": {*oldProgram, *newProgram}, "server": {*newProgram, *oldProgram}} {
		t.Run("old "+role, func(t *testing.T) {
			f := harness.New(t, 1)
			f.Nodes[0].Program = *oldProgram
			f.StartAll()
			if pair.server != *oldProgram {
				restartAs(pair.server, f.Nodes...)
			}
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
