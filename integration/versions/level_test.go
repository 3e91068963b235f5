//go:build versions

package versions

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/store"
)

// wantLevel checks the levels of the realm and of cluster main.
func wantLevel(t *testing.T, f *harness.Fleet, want store.Level) {
	t.Helper()
	s, err := f.Client().Admin().Status(within(t, time.Minute))
	must(t, err)
	if got := f.Cluster("main").Level; s.Level != uint32(want) || got != uint32(want) {
		t.Fatalf("the realm has level %d and cluster main %d, want %d", s.Level, got, want)
	}
}

// rise waits until old data has risen to the minimum level by itself. With upgrade, it then raises the data to the newest level.
func rise(t *testing.T, f *harness.Fleet, environ []string, upgrade bool) {
	t.Helper()
	awaitLevel(t, f, environ, lastLevel)
	if !upgrade {
		return
	}
	r := tryWith(t, *newProgram, f, environ, "realm", "upgrade", "--yes")
	if r.code != 0 && !strings.Contains(r.errors, "no default was changed") { // it stops after the level, if an old default is in use
		t.Fatalf("realm upgrade: exit status %d\n%s", r.code, r.errors)
	}
	awaitLevel(t, f, environ, store.NewestLevel)
}

// awaitLevel waits until the realm and all clusters have a level.
func awaitLevel(t *testing.T, f *harness.Fleet, environ []string, want store.Level) {
	t.Helper()
	harness.Await(t, 90*time.Second, fmt.Sprint("level ", want), func(context.Context) error {
		var status struct {
			Level    store.Level
			Clusters []struct{ Level store.Level }
		}
		r := tryWith(t, *newProgram, f, environ, "status", "-o", "json")
		if err := json.Unmarshal([]byte(r.output), &status); err != nil {
			return fmt.Errorf("%w: %s", err, r.errors)
		}
		other := func(c struct{ Level store.Level }) bool { return c.Level != want }
		if status.Level != want || slices.ContainsFunc(status.Clusters, other) {
			return fmt.Errorf("the levels are %+v", status)
		}
		return nil
	})
}

// atBothLevels runs a test of golden data at the level to which it rises by itself, and after realm upgrade.
func atBothLevels(t *testing.T, test func(t *testing.T, upgrade bool)) {
	both(t)
	for name, upgrade := range map[string]bool{"risen": false, upgraded: true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, upgrade)
		})
	}
}

// oldServerStops runs the last release on the directory of a stopped server, until it asks for its upgrade.
// It refuses the directory if that has a checkpoint at a later level. Otherwise its replicas stop at the entry that raises the level.
func oldServerStops(t *testing.T, f *harness.Fleet, n *harness.Node) {
	t.Helper()
	cmd := command(t, *oldProgram, f, nil, append([]string{"server"}, n.Args()...)...)
	log, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }() // it may have ended
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "upgrade this server") {
			return
		}
	}
	t.Error("the last release does not ask for its upgrade")
}

// A realm of the last release keeps its level until the operator raises it. That needs all servers upgraded, and closes the way back.
func TestLevelWaitsForRealmUpgrade(t *testing.T) {
	both(t)
	f := prepare(t, *oldProgram)
	s1, s3 := f.Nodes[0], f.Nodes[2]
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main"}))
	run(t, *oldProgram, f, "pub", "main", "one")

	restartAs(*newProgram, f.Nodes[:2]...)
	refuses(t, *newProgram, f, "s3", "realm", "upgrade", "--yes", "--connect", s1.Client)
	restartAs(*newProgram, s3)
	run(t, *newProgram, f, "pub", "main", "two")
	wantLevel(t, f, lastLevel)

	run(t, *newProgram, f, "realm", "upgrade", "--yes")
	if status := run(t, *newProgram, f, "status"); !strings.Contains(status, fmt.Sprintf("\nlevel %d\n", store.NewestLevel)) {
		t.Errorf("after the upgrade, status says\n%s", status)
	}
	f.AwaitIdentical("main")
	s1.Stop()
	oldServerStops(t, f, s1)
	s1.Start()
	f.AwaitPending("main", harness.Standard, 2)
	f.AwaitIdentical("main")
}
