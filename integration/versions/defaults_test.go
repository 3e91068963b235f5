//go:build versions

package versions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// oldDefaults names no deletion. The marks say where the operator adds a choice.
const oldDefaults = `realm: tests
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: ticks, endpoint: true, durables: [{name: ring, type: standard, message_limit: 10 RING}]}
      - {name: lines, endpoint: {default_durable: all}, durables: [{name: all, type: standard, message_limit: 1000000}]}
      - {name: prices, endpoint: true, durables: [{name: table, type: map}] MAPS}
      - {name: history, endpoint: true, message_limit: 50, retention: {time: 7d RETENTION}}
      - {name: jobs, endpoint: true}
`

func withChoices(ring, maps, retention string) string {
	return strings.NewReplacer(" RING", ring, " MAPS", maps, " RETENTION", retention).Replace(oldDefaults)
}

// keepPublishing publishes to an endpoint until the returned function is called. That returns how many messages were confirmed.
// No publish may wait for room.
func keepPublishing(t *testing.T, c *client.Client, endpoint string) (stop func() uint64) {
	var stopped atomic.Bool
	done := make(chan uint64, 1)
	go func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		var n uint64
		for ; !stopped.Load() || n < 100; n++ {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err := c.Publish(ctx, endpoint, &message.Message{Key: "gold", Body: fmt.Append(nil, n+1)})
			cancel()
			if err != nil {
				t.Errorf("the publisher of %s has stopped: %v", endpoint, err)
				break
			}
			<-tick.C
		}
		done <- n
	}()
	return func() uint64 {
		stopped.Store(true)
		return <-done
	}
}

// The operator follows docs/operate/upgrading.md, while programs use each old default.
func TestUpgradeToSafeDefaults(t *testing.T) {
	both(t)
	old, program := *oldProgram, *newProgram
	f := prepare(t, old)
	f.StartAll()
	f.Apply(withChoices("", "", ""))
	run(t, old, f, "durable", "create", "jobs", "own-ring", "--rule", "message_limit=2")
	run(t, old, f, "durable", "create", "jobs", "own-unused", "--rule", "message_limit=5")
	run(t, old, f, "durable", "create", "jobs", "own-named", "--rule", "message_limit=5", "--rule", "discard=oldest")
	run(t, old, f, "pub", "jobs", "a", "b", "c")
	run(t, old, f, append([]string{"pub", "ticks"}, strings.Fields(strings.Repeat("tick ", 11))...)...)
	c := f.Client()
	lines := startStream(t, old, f, "lines")
	stopTicks, stopPrices, stopHistory := keepPublishing(t, c, "ticks"), keepPublishing(t, c, "prices"), keepPublishing(t, c, "history")

	backup := t.TempDir()
	run(t, old, f, "backup", backup)
	restartAs(program, f.Nodes...)
	planned := run(t, program, f, "realm", "upgrade", "--dry-run")
	if notes := try(t, program, f, "realm", "upgrade", "--dry-run").errors; !strings.Contains(notes, "closes the way back") {
		t.Errorf("the dry run does not say what cannot be undone: %s", notes)
	}
	wantLevel(t, f, lastLevel)
	stopped := try(t, program, f, "realm", "upgrade", "--yes")
	for _, want := range []string{
		"durable ring of store ticks has dropped", "store prices has the map", "the retention of store history may have dropped",
		"to keep that:  perdure durable change jobs own-ring --rule discard=oldest", "to keep that:  maps: shared", "to be safe:    discard: refuse",
	} {
		if stopped.code != 1 || !strings.Contains(stopped.errors, want) || !strings.Contains(planned, want) {
			t.Fatalf("the upgrade ends with %d, and it and its dry run must say %q:\n%s\n%s", stopped.code, want, stopped.errors, planned)
		}
	}
	if strings.Contains(stopped.errors, "unused") || strings.Contains(stopped.errors, "store lines") {
		t.Errorf("the upgrade asks about a limit that has dropped nothing:\n%s", stopped.errors)
	}
	run(t, program, f, "realm", "apply", write(t, "realm.yaml", withChoices(", discard: oldest", ", maps: shared", ", discard: oldest")))
	run(t, program, f, "durable", "change", "jobs", "own-ring", "--rule", "discard=oldest")
	run(t, program, f, "realm", "upgrade", "--yes")
	run(t, program, f, "durable", "create", "jobs", "own-named", "--rule", "message_limit=5", "--rule", "discard=oldest")

	run(t, program, f, append([]string{"pub", "history"}, strings.Fields(strings.Repeat("more ", 40))...)...)
	stopTicks()
	stopHistory()
	lines.finish()
	if want, got := fmt.Sprintln(stopPrices()), run(t, program, f, "map", "get", "prices", "table", "gold"); got != want {
		t.Errorf("the shared map has %q, and the last publish was %q", got, want)
	}
	wantDiscards(t, c, map[[2]string]client.Discard{
		{"ticks", "ring"}: client.DiscardOldest, {"lines", "all"}: client.DiscardRefuse,
		{"jobs", "own-ring"}: client.DiscardOldest, {"jobs", "own-unused"}: client.DiscardRefuse, {"jobs", "own-named"}: client.DiscardOldest,
	})
	f.AwaitPending("jobs", "own-unused", 3)
	if again := run(t, program, f, "realm", "upgrade", "--dry-run"); again != "all defaults are safe\n" {
		t.Errorf("after the upgrade, a dry run says\n%s", again)
	}
	f.AwaitIdentical("main")
	restoredBackupIsUpgraded(t, backup)
}

// restoredBackupIsUpgraded restores a backup of the last release to a new realm. It keeps its old defaults until the upgrade.
func restoredBackupIsUpgraded(t *testing.T, backup string) {
	f := harness.New(t, 3)
	for _, n := range f.Nodes {
		n.Program = *newProgram
	}
	f.StartAll()
	run(t, *newProgram, f, "restore", backup)
	wantDiscards(t, f.Client(), map[[2]string]client.Discard{{"lines", "all"}: client.DiscardOldest, {"jobs", "own-unused"}: client.DiscardOldest})
	if r := try(t, *newProgram, f, "doctor"); !strings.Contains(r.output, "run perdure realm upgrade") {
		t.Errorf("doctor does not warn of the old defaults:\n%s%s", r.output, r.errors)
	}
	refuses(t, *newProgram, f, "durable ring of store ticks has dropped", "realm", "upgrade", "--yes")
	if _, err := f.Client().Admin().Durable(within(t, time.Minute), "perdure.dead-letters.main", "x"); !errors.Is(err, client.ErrNoSuchStore) {
		t.Errorf("the restored realm has a built-in store: %v", err)
	}
}

// wantDiscards checks the rule discard of durables, by store and name.
func wantDiscards(t *testing.T, c *client.Client, want map[[2]string]client.Discard) {
	t.Helper()
	for name, discard := range want {
		d, err := c.Admin().Durable(within(t, time.Minute), name[0], name[1])
		must(t, err)
		if d.Rules.Discard != discard {
			t.Errorf("durable %s has discard: %s, want %s", d.Name, d.Rules.Discard, discard)
		}
	}
}
