//go:build versions

package versions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// TestFeaturesWait wants features of this version while one server still runs release
// 0.1.0. Status must name that server. After its upgrade both features work.
func TestFeaturesWait(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Tolerate("may have forgotten")
	s1, s3 := f.Nodes[0], f.Nodes[2]
	startAtLevel0(f)
	clusters := []harness.Cluster{{Name: "main"}, {Name: "volatile", Durability: "memory"}}
	definition := harness.Definition(clusters...)
	f.Apply(harness.Definition(clusters[0]))
	// The others have heard that s3 knows everything, before it goes back.
	s3.Stop()
	s3.Program = programOf("0.1.0")
	s3.Start()
	s3.Ready()
	more := [][]string{{"pub", "main", "one", "--ttl", "1h"}, {"pub", "main", "one", "--key", "k"}, {"durable", "pause", "main", harness.Shared}}
	for _, lead := range []struct{ service, refusal string }{{"main-1", "run this version: s3"}, {"main-3", "runs an earlier version"}} {
		run(t, *newProgram, f, "cluster", "lead", "main", lead.service)
		for _, args := range more {
			if r := try(t, *newProgram, f, args...); r.code != 1 || !strings.Contains(r.errors, lead.refusal) {
				t.Errorf("%q ends with %d while %s leads: %s", args, r.code, lead.service, r.errors)
			}
		}
	}
	s3.Stop() // it hands leadership over
	s3.Start()
	s3.Ready()
	f.Apply(definition)

	// The definition takes over a durable that a subscriber made.
	run(t, *newProgram, f, "sub", "main", "--durable", "late", "--kind", "standard", "--idle-timeout", "10ms")
	f.Apply(strings.Replace(definition, "{name: work, type: shared}\n", "{name: work, type: shared}\n          - {name: late, type: standard}\n", 1))
	statusSays(t, f, "durable late of store main is still the one that a subscriber made", "until these servers run, and run this version: s3")

	// A service in memory returns after a restart.
	s1.Stop()
	s1.Start()
	statusSays(t, f, "returns with a new replica when these servers run, and run this version: s3; save the cluster before you restart them")

	// Nothing becomes read-only, because s3 would go on storing messages.
	if r := try(t, *newProgram, f, "cluster", "read-only", "main", "--connect", f.Nodes[1].Client); r.code != 1 || !strings.Contains(r.errors, "must be upgraded first: s3") {
		t.Errorf("read-only ends with %d: %s", r.code, r.errors)
	}

	s3.Stop()
	s3.Program = *newProgram
	s3.Start()
	harness.Await(t, 30*time.Second, "the definition to take over the durable", func(context.Context) error {
		if status := run(t, *newProgram, f, "status"); strings.Contains(status, "subscriber made") {
			return fmt.Errorf("status says\n%s", status)
		}
		return nil
	})
	for _, args := range more {
		run(t, *newProgram, f, args...)
	}
	run(t, *newProgram, f, "cluster", "read-only", "main")
	if r := try(t, *newProgram, f, "pub", "main", "one"); r.code != 1 || !strings.Contains(r.errors, "READ_ONLY") {
		t.Errorf("publishing ends with %d: %s", r.code, r.errors)
	}
}
