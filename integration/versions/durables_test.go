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

// unknownCommand is what release 0.1.0 says if a command of this version is still in the log,
// because the service has not saved its state since.
const unknownCommand = "unknown kind of command"

// TestWayBack uses durables as release 0.1.0 knows them, and goes back to it. Then it uses
// what only this version knows. Release 0.1.0 must refuse that cluster, and this version must
// have everything again.
func TestWayBack(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Tolerate(laterVersion, unknownCommand)
	startAtLevel0(f)
	definition := harness.Definition(harness.Cluster{Name: "safe"}, harness.Cluster{Name: "quick", Durability: "async"})
	template := func(prefetch int) string {
		own := fmt.Sprintf("          - {name: %s, type: shared}\n        templates: [{name: own, type: shared, prefetch: %d}]\n", harness.Shared, prefetch)
		return strings.NewReplacer("          - {name: "+harness.Shared+", type: shared}\n", own, "ftl.shared.template", "own").Replace(definition)
	}
	f.Apply(template(5))
	stores := []string{"safe", "quick"}
	for _, store := range stores {
		run(t, *newProgram, f, "pub", store, "one", "two", "three")
		run(t, programOf("0.1.0"), f, "sub", store, "--durable", "late", "--kind", "shared", "--idle-timeout", "10ms")
		run(t, *newProgram, f, "pub", store, "four")
		fail(t, f, store)
	}
	f.Apply(template(6)) // the durable late was made from the template
	if out := run(t, *newProgram, f, "durable", "show", "safe", "late", "-o", "json"); !strings.Contains(out, `"prefetch": 6`) {
		t.Errorf("the durable does not follow its template:\n%s", out)
	}
	restart := func(program string) {
		t.Helper()
		for _, n := range f.Nodes {
			n.Stop()
			n.Program = program
		}
		for _, n := range f.Nodes {
			n.Start()
		}
	}
	has := func(store string, late uint64) {
		t.Helper()
		f.AwaitPending(store, harness.Standard, 2+late)
		f.AwaitPending(store, harness.Shared, 2+late)
		f.AwaitPending(store, "late", late)
		f.AwaitIdentical(store)
	}
	restart(programOf("0.1.0"))
	for _, store := range stores {
		has(store, 1)
	}

	restart(*newProgram)
	has("quick", 1)
	run(t, *newProgram, f, "pub", "quick", "five", "--ttl", "1h")
	restart(programOf("0.1.0"))
	has("safe", 1)
	harness.Await(t, 30*time.Second, "the services of cluster quick to refuse", func(ctx context.Context) error {
		s, err := f.Status(ctx)
		if err != nil {
			return err
		}
		c, err := harness.ClusterIn(s, "quick")
		if err != nil {
			return err
		}
		stopped := 0
		for _, svc := range c.Services {
			if svc.State == "stopped" && (strings.Contains(svc.Detail, laterVersion) || strings.Contains(svc.Detail, unknownCommand)) {
				stopped++
			}
		}
		if stopped < 2 { // the third one cannot lead without them, and may not notice why
			return fmt.Errorf("%d services have stopped: %+v", stopped, c.Services)
		}
		return nil
	})

	restart(*newProgram)
	has("quick", 2)

	// Release 0.1.0 does not read saved states with such messages either.
	state := t.TempDir() + "/quick.state"
	run(t, *newProgram, f, "cluster", "backup", "quick", "--output", state)
	if r := try(t, programOf("0.1.0"), f, "state", "verify", state); r.code == 0 || !strings.Contains(r.errors, "STATE_NEWER") {
		t.Errorf("release 0.1.0 reads the state: exit status %d\n%s%s", r.code, r.output, r.errors)
	}
}

// fail acknowledges the first message of each durable, and has the delivery of others fail. A subscriber of this
// version would raise the level.
func fail(t *testing.T, f *harness.Fleet, store string) {
	t.Helper()
	run(t, programOf("0.1.0"), f, "sub", store, "--durable", harness.Shared, "--ack", "--count", "1")
	run(t, programOf("0.1.0"), f, "sub", store, "--durable", harness.Shared, "--count", "2")
	run(t, *newProgram, f, "sub", store, "--ack", "--count", "1")
}
