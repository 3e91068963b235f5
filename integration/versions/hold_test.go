//go:build versions

package versions

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/integration/harness"
)

// holdRealm has something for most requests that raise level 0.
const holdRealm = `realm: tests
clusters:
  - name: main
    services: [{name: main-1, server: s1, prefer: true}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: history, message_limit: 2, retention: {time: 24h}}
      - {name: orders, durables: [{name: audit, type: standard}, {name: work, type: shared}]}
      - {name: seats}
endpoints: [{name: history, store: history}, {name: orders, store: orders}, {name: seats, store: seats, templates: [ftl.map.template, ftl.standard.template]}]
`

// holdOn restarts servers with this version and --hold-level.
func holdOn(servers ...*harness.Node) {
	for _, n := range servers {
		n.Flags = []string{"--hold-level"}
		restartAs(*newProgram, n)
	}
}

// wantLevel checks the levels of the realm and of cluster main.
func wantLevel(t *testing.T, f *harness.Fleet, want uint32) {
	t.Helper()
	s, err := f.Client().Admin().Status(within(t, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	if got := f.Cluster("main").Level; s.Level != want || got != want {
		t.Fatalf("the realm has level %d and cluster main %d, want %d", s.Level, got, want)
	}
}

// tempt makes requests that raise a level that is not held. Some work as at level 0. The others must name the command
// that ends the hold.
func tempt(t *testing.T, f *harness.Fleet) {
	t.Helper()
	run(t, programOf("0.2.0"), f, "map", "put", "seats", "plan", "12A", "Ada")
	run(t, programOf("0.2.0"), f, "durable", "delete", "seats", "plan", "--yes")
	for range 3 {
		run(t, *newProgram, f, "pub", "history", "x")
	}
	run(t, *newProgram, f, "pub", "orders", "one")
	run(t, *newProgram, f, "sub", "orders", "--durable", "work", "--ack", "--count", "1")

	const step = "waits for perdure realm upgrade, because --hold-level is set on"
	refuses(t, *newProgram, f, step, "pub", "orders", "two", "--publish-key", "k")
	refuses(t, *newProgram, f, step, "durable", "create", "seats", "large", "--match", `{"amount": {"min": 5}}`)
	subjects := write(t, "subjects.yaml", strings.Replace(holdRealm, "{name: orders, store: orders}", "{name: orders, store: orders, subjects: [a.*]}", 1))
	refuses(t, *newProgram, f, step, "realm", "plan", subjects)
	refuses(t, *newProgram, f, step, "realm", "apply", subjects)
	wantLevel(t, f, 0)
}

// TestHeldLevelKeepsWayBack follows docs/operate/upgrading.md from release 0.2.0 to this version and back. Clients do what
// raises a level, also while a server is down for its way back.
func TestHeldLevelKeepsWayBack(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, programOf("0.2.0"))
	f.StartAll()
	f.Apply(holdRealm)
	holdOn(f.Nodes...)
	statusSays(t, f, "\nlevel 0\n", "level 1 waits for perdure realm upgrade, because --hold-level is set on s1, s2, s3")
	tempt(t, f)
	statusSays(t, f, "needs level 1, which waits for perdure realm upgrade")

	// The administrator of one cluster cannot end the hold.
	run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	_, err := f.Admin(f.Nodes[0]).RaiseLevel(within(t, time.Minute), &perdurepb.RaiseLevelRequest{Cluster: "main"})
	if err == nil || !strings.Contains(err.Error(), "--hold-level") {
		t.Errorf("raising the level of one cluster: %v", err)
	}

	f.Nodes[2].Stop()
	tempt(t, f)
	for _, n := range slices.Backward(f.Nodes) {
		n.Flags = nil
		restartAs(programOf("0.2.0"), n)
	}
	run(t, programOf("0.2.0"), f, "pub", "orders", "three")
	f.AwaitPending("orders", harness.Standard, 3)
	f.AwaitIdentical("main")
}

// TestOneServerHoldsTheLevel lets only s3 hold the level. The others respect that while it is down, also after their
// own restart, and so does a leader of release 0.3.0. The operator's upgrade ends the hold without a restart.
func TestOneServerHoldsTheLevel(t *testing.T) {
	mixes(t, "0.3.0")
	both(t)
	f := prepare(t, *newProgram)
	s1, s3 := f.Nodes[0], f.Nodes[2]
	s3.Flags = []string{"--hold-level"}
	f.StartAll()
	f.Apply(holdRealm)
	keyed := []string{"pub", "orders", "two", "--publish-key", "k"}

	restartAs(programOf("0.3.0"), s1)
	run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	refuses(t, *newProgram, f, ": s3;", keyed...)
	restartAs(*newProgram, s1)
	for _, n := range f.Nodes[:2] {
		harness.Await(t, 30*time.Second, "the others to hear of the hold", func(ctx context.Context) error {
			r, err := f.Admin(n).Status(ctx, &perdurepb.StatusRequest{})
			if err == nil && !strings.Contains(r.GetLevelWaits(), "is set on s3") {
				err = fmt.Errorf("%s says %q", n.Name, r.GetLevelWaits())
			}
			return err
		})
	}

	s3.Stop()
	s1.Stop()
	s1.Start()
	s1.Ready()
	tempt(t, f)

	s3.Start()
	s3.Ready()
	if got := run(t, *newProgram, f, "realm", "upgrade", "--yes"); got != "the realm rose from level 0 to 4\ncluster main rose from level 0 to 4\n" {
		t.Errorf("the upgrade says\n%s", got)
	}
	if got := run(t, *newProgram, f, "events", "--kind", "level-raised"); !strings.Contains(got, "cluster main has level 4") {
		t.Errorf("the events are\n%s", got)
	}
	wantLevel(t, f, 4)
	run(t, *newProgram, f, keyed...)
	if status := run(t, *newProgram, f, "status"); strings.Contains(status, "waits for") {
		t.Errorf("after the upgrade, status says\n%s", status)
	}
}

// TestNewClusterBeginsAtLevelOfRealm adds clusters to a new realm. The one on a server of release 0.2.0 must stay at level 0.
func TestNewClusterBeginsAtLevelOfRealm(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	a1 := f.Add("a1")
	a1.Program = programOf("0.2.0")
	f.StartAll()
	f.Apply(strings.Replace(holdRealm, "endpoints: [", `  - name: old
    services: [{name: old-1, server: s1, prefer: true}, {name: old-2, server: s2}, {name: old-3, server: a1}]
    stores: [{name: notes, durables: [{name: audit, type: standard}]}]
endpoints: [{name: notes, store: notes}, `, 1))
	wantLevel(t, f, 4)
	run(t, *newProgram, f, "pub", "notes", "one")
	f.AwaitIdentical("old")
	statusSays(t, f, "level 4 in the realm, main; 0 in old", "level 4 waits for the upgrade of a1")
}
