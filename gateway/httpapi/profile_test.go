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
	cpu := v.Later("GET /profile?kind=cpu&seconds=2", nil)
	eventually(t, "the profile has begun", n.api.profiling.Load)
	v.Ask("GET /profile?kind=heap", nil).Refused(503, "OVERLOADED", "another profile")
	if r := <-cpu; !strings.HasPrefix(r.Text, gzipped) {
		t.Errorf("cpu: %d %.100q", r.Status, r.Text)
	}
	for query, want := range map[string]string{"heap": gzipped, "goroutine": gzipped, "trace&seconds=1": "go 1."} {
		if r := v.Do("GET /profile?kind="+query, nil); !strings.HasPrefix(r.Text, want) {
			t.Errorf("%s: %.100q", query, r.Text)
		}
	}
	v.Ask("GET /profile?kind=cmdline", nil).Refused(400, "INVALID_ARGUMENT", "cpu, trace")
	v.Ask("GET /profile?kind=cpu&seconds=21", nil).Refused(400, "INVALID_ARGUMENT", "1 to 20")
}
