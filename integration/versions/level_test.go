//go:build versions

package versions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/integration/harness"
)

// levelRealm has a store that gives up retained messages, and one that can change its storage class.
const levelRealm = `realm: tests
clusters:
  - name: main
    durability: sync
    services: [{name: main-1, server: s1, prefer: true}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: history, message_limit: 2, retention: {time: 24h}}
      - {name: orders, durables: [{name: audit, type: standard}]}
endpoints: [{name: history, store: history}, {name: orders, store: orders}]
`

// refuses runs a command that must fail, and say why.
func refuses(t *testing.T, program string, f *harness.Fleet, why string, args ...string) {
	t.Helper()
	if r := try(t, program, f, args...); r.code != 1 || !strings.Contains(r.errors, why) {
		t.Errorf("%q ends with %d, and must say %q:\n%s%s", args, r.code, why, r.output, r.errors)
	}
}

// statusSays waits until the status has all texts.
func statusSays(t *testing.T, f *harness.Fleet, texts ...string) {
	t.Helper()
	harness.Await(t, 30*time.Second, fmt.Sprintf("status to say %q", texts), func(context.Context) error {
		status := run(t, *newProgram, f, "status")
		for _, text := range texts {
			if !strings.Contains(status, text) {
				return fmt.Errorf("it lacks %q:\n%s", text, status)
			}
		}
		return nil
	})
}

// restartAs restarts servers with a program, one after the other.
func restartAs(program string, servers ...*harness.Node) {
	for _, n := range servers {
		n.Stop()
		n.Program = program
		n.Start()
		n.Ready()
	}
}

// startAtLevel0 founds a realm at level 0, as an earlier release does. No server holds the level afterwards.
func startAtLevel0(f *harness.Fleet) {
	for _, n := range f.Nodes {
		n.StartWith("--hold-level")
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
	restartAs(*newProgram, f.Nodes...)
}

// TestLevelWaits wants level 1 while one server runs release 0.2.0. Every refusal must name that
// server, and the way back must stay open.
func TestLevelWaits(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Nodes[2].Program = programOf("0.2.0")
	f.StartAll()
	f.Apply(levelRealm)
	run(t, *newProgram, f, "cluster", "lead", "main", "main-1")
	run(t, *newProgram, f, "pub", "orders", "one", "two")
	for range 3 {
		run(t, *newProgram, f, "pub", "history", "x")
	}
	statusSays(t, f, "0.1.0 or 0.2.0 on s3", "\nlevel 0\n", "level 4 waits for the upgrade of s3", `store "history" waits for level 1, which these servers do not know: s3`)
	if r := try(t, *newProgram, f, "doctor"); !strings.Contains(r.output, "0.2.0 on s3") {
		t.Errorf("doctor says\n%s%s", r.output, r.errors)
	}
	moved := strings.Replace(levelRealm, "{name: orders, durables", "{name: orders, durability: async, durables", 1)
	run(t, *newProgram, f, "cluster", "suspend", "main")
	refuses(t, *newProgram, f, ": s3;", "realm", "apply", write(t, "moved.yaml", moved), "--connect", f.Nodes[0].Client)
	run(t, *newProgram, f, "cluster", "resume", "main")
	refuses(t, *newProgram, f, ": s3;", "realm", "upgrade", "--yes")
	for _, group := range []string{"", "main"} { // the servers check, too
		_, err := f.Admin(f.Nodes[0]).RaiseLevel(within(t, time.Minute), &perdurepb.RaiseLevelRequest{Cluster: group})
		if err == nil || !strings.Contains(err.Error(), ": s3;") {
			t.Errorf("raising the level of %q: %v", group, err)
		}
	}

	restartAs(programOf("0.2.0"), f.Nodes[:2]...)
	run(t, programOf("0.2.0"), f, "pub", "orders", "three")
	f.AwaitPending("orders", harness.Standard, 3)
	f.AwaitIdentical("main")

	// After the upgrade, the next message that needs the level raises it.
	restartAs(*newProgram, f.Nodes...)
	statusSays(t, f, "\nlevel 0\n")
	harness.Await(t, 30*time.Second, "the level to rise", func(context.Context) error {
		if run(t, *newProgram, f, "pub", "history", "x"); f.Cluster("main").Level == 0 {
			return fmt.Errorf("cluster main has level 0: %s", f.Cluster("main").LevelWaits)
		}
		return nil
	})
	run(t, *newProgram, f, "cluster", "suspend", "main")
	f.Apply(moved)
	f.AwaitPending("orders", harness.Standard, 3)
}

// TestLevelClosesWayBack raises the levels. Release 0.2.0 reads a backup from before, and must refuse
// the later files and directories. This version must then have every message.
func TestLevelClosesWayBack(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	startAtLevel0(f)
	f.Apply(levelRealm)
	run(t, *newProgram, f, "pub", "orders", "one", "two")
	before, after := t.TempDir()+"/before", t.TempDir()+"/after"
	run(t, *newProgram, f, "backup", "--all", before)
	run(t, *newProgram, f, "realm", "upgrade", "--yes")
	statusSays(t, f, "\nlevel 4\n")
	run(t, *newProgram, f, "backup", "--all", after)
	refuses(t, programOf("0.2.0"), f, "state file is of a newer version", "state", "verify", after+"/main.state")

	f.AwaitIdentical("main")
	s1 := f.Nodes[0]
	s1.Stop()
	refuses(t, programOf("0.2.0"), f, "a later version wrote it; upgrade this server again", append([]string{"server"}, s1.Args()...)...)
	s1.Start()
	f.AwaitPending("orders", harness.Standard, 2)
	f.AwaitIdentical("main")

	a1 := f.Auxiliary("a1")
	a1.Stop()
	a1.Program = programOf("0.2.0")
	a1.Start()
	a1.Ready()
	refuses(t, *newProgram, f, ": a1;", "realm", "apply", write(t, "a1.yaml", strings.Replace(levelRealm, "server: s3", "server: a1", 1)), "--connect", s1.Client)
	refuses(t, *newProgram, f, ": a1;", "realm", "core", "s1,s2,a1", "--connect", s1.Client)

	old := prepare(t, programOf("0.2.0"))
	old.StartAll()
	refuses(t, programOf("0.2.0"), old, "state file is of a newer version", "restore", after)
	run(t, programOf("0.2.0"), old, "restore", before)
	old.AwaitPending("orders", harness.Standard, 2)
}
