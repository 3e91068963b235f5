//go:build integration

package httpapi

import (
	"strings"
	"testing"
)

//lint:ignore house the profilers of Go's runtime need the real clock
func TestProfiles(t *testing.T) {
	const gzipped = "\x1f\x8b"
	n := start(t, 1, nil)[0]
	v := n.visit(nil)
	n.api.profiling.Store(true)
	v.Ask("GET /profile?kind=heap", nil).Refused(503, "OVERLOADED", "another profile")
	n.api.profiling.Store(false)
	for query, want := range map[string]string{"cpu&seconds=1": gzipped, "heap": gzipped, "goroutine": gzipped, "trace&seconds=1": "go 1."} {
		if r := v.Do("GET /profile?kind="+query, nil); !strings.HasPrefix(r.Text, want) {
			t.Errorf("%s: %.100q", query, r.Text)
		}
	}
	eventually(t, "the audit log has the profile", func() bool { return audited([]*node{n}, `"Profile"`, "profile trace") })
	v.Ask("GET /profile?kind=cmdline", nil).Refused(400, "INVALID_ARGUMENT", "cpu, trace")
	v.Ask("GET /profile?kind=cpu&seconds=21", nil).Refused(400, "INVALID_ARGUMENT", "1 to 20")
}
