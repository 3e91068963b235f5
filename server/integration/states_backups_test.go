//go:build integration

package integration

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/store/statefile"
)

// backupName returns the name of a backup of a service of cluster main.
func backupName(service string, at time.Time) string {
	return "main." + service + "." + at.UTC().Format("20060102T150405Z") + ".state"
}

// A service saves its state on schedule, and deletes old backups. Other files in the directory
// remain.
func TestScheduledBackups(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testScheduledBackups)
}

func testScheduledBackups(t *testing.T) {
	config := single(t)
	config.StateDir = filepath.Join(t.TempDir(), "state")
	if err := os.Mkdir(config.StateDir, 0o700); err != nil {
		t.Fatal(err)
	}
	long := time.Now().Add(-240 * time.Hour)
	stay := []string{"main.main-1.state", "mine.txt", backupName("main-2", long), backupName("main-1", long) + ".loaded",
		backupName("main-1", time.Now().Add(240*time.Hour))}
	gone := []string{backupName("main-1", long), "." + backupName("main-1", long.Add(time.Hour)) + ".new"}
	for _, name := range slices.Concat(stay, gone) {
		if err := os.WriteFile(filepath.Join(config.StateDir, name), []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n := open(t, config)
	n.apply(strings.Replace(testRealm, "durability: async", "durability: async\n    backup: {every: 1s, keep: 1}", 1))
	n.mustPublisher("flights").stored(1, 1, bodies("a", "b"))
	names := func() (out []string) {
		list, err := os.ReadDir(config.StateDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			if !slices.Contains(stay, e.Name()) {
				out = append(out, e.Name())
			}
		}
		return out
	}
	var seen []string
	n.until("several backups come and go", func() bool {
		for _, name := range names() {
			if strings.HasPrefix(name, "main.main-1.") && !slices.Contains(seen, name) {
				seen = append(seen, name)
			}
		}
		return len(seen) > 3
	})
	n.stop()
	left := names()
	if len(left) == 0 || len(left) > 2 { // the last backup may not be complete
		t.Errorf("%v are left", left)
	}
	for _, name := range stay {
		if b, err := os.ReadFile(filepath.Join(config.StateDir, name)); err != nil || string(b) != "old" {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	newest, err := os.ReadFile(filepath.Join(config.StateDir, left[len(left)-1]))
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := statefile.Verify(bytes.NewReader(newest), nil)
	if err != nil || m.Cluster != "main" || m.Applied == 0 || !strings.Contains(m.Definition, "main-1") {
		t.Errorf("%+v, %v", m, err)
	}
}

// A failed backup removes no file.
func TestScheduledBackupFails(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testScheduledBackupFails)
}

func testScheduledBackupFails(t *testing.T) {
	config := single(t)
	config.StateDir = filepath.Join(t.TempDir(), "state")
	old := filepath.Join(config.StateDir, backupName("main-1", time.Now().Add(-240*time.Hour)))
	if err := os.Mkdir(config.StateDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(old, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := open(t, config)
	if err := os.RemoveAll(config.StateDir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config.StateDir, []byte("no directory"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.apply(strings.Replace(testRealm, "durability: async", "durability: async\n    backup: {every: 1h, keep: 1}", 1))
	n.until("a backup fails", func() bool { return strings.Contains(n.log.String(), "backup failed") })
	n.until("an event says so", func() bool { return n.hasEvent(eventlog.BackupFailed, "has made no backup") })
	if b, err := os.ReadFile(config.StateDir); err != nil || string(b) != "no directory" {
		t.Errorf("%q, %v", b, err)
	}
}

// The number of concurrent saves is limited. Further clients wait, and can give up.
func TestSavesWait(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSavesWait)
}

func testSavesWait(t *testing.T) {
	n := start(t, testRealm)
	for range cap(n.Transfer.States.Saves) {
		n.Transfer.States.Saves <- struct{}{}
	}
	ctx, cancel := context.WithCancel(n.ctx())
	stream, err := n.admin.SaveCluster(ctx, &perdurepb.SaveClusterRequest{Cluster: "main", Online: true})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := stream.Recv(); err != nil || m.Progress == nil || m.Saved != nil { // progress arrives every second
		t.Errorf("while others save: %v, %v", m, err)
	}
	cancel()
	n.until("the call is over", func() bool {
		_, err := stream.Recv()
		return err != nil
	})
	n.apply(strings.Replace(testRealm, "durability: async", "durability: async\n    backup: {every: 1h, keep: 1}", 1))
	n.until("the server's own backup is made without waiting", func() bool { return len(n.stateFiles()) == 1 })
	if len(n.Transfer.States.Saves) != cap(n.Transfer.States.Saves) {
		t.Errorf("%d are counted", len(n.Transfer.States.Saves))
	}
	<-n.Transfer.States.Saves
	if _, saved, err := n.saving(&perdurepb.SaveClusterRequest{Cluster: "main", Online: true}); err != nil || saved == nil {
		t.Errorf("%v, %v", saved, err)
	}
}

// If a client does not read the state that it has requested, the save ends, so that the log can free
// space.
func TestSaveIsNotRead(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSaveIsNotRead)
}

func testSaveIsNotRead(t *testing.T) {
	n := start(t, testRealm)
	n.Transfer.States.ReadPatience = 200 * time.Millisecond
	p := n.mustPublisher("flights")
	noise := make([]byte, 60<<10)
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range uint64(40) {
		for k := range noise {
			noise[k] = byte(rnd.Uint32())
		}
		p.stored(i+1, 1, bodies(string(noise)))
	}
	stream, err := n.admin.SaveCluster(n.ctx(), &perdurepb.SaveClusterRequest{Cluster: "main", Online: true})
	if err != nil {
		t.Fatal(err)
	}
	n.until("it is being saved", func() bool { return len(n.Transfer.States.Saves) == 1 })
	n.until("the save has ended", func() bool { return len(n.Transfer.States.Saves) == 0 })
	for err == nil {
		_, err = stream.Recv()
	}
	wantReason(t, err, perdurepb.Reason_REASON_CLIENT_TIMEOUT)
}

// An online save of a cluster that is in use produces a valid state.
func TestSaveOnline(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSaveOnline)
}

func testSaveOnline(t *testing.T) {
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a", "b", "c"))
	stream, err := n.admin.SaveCluster(n.ctx(), &perdurepb.SaveClusterRequest{Cluster: "main", Online: true})
	if err != nil {
		t.Fatal(err)
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if m.Saved != nil {
			if m.Progress.Messages != 3 || m.Progress.TotalMessages != 3 || m.Progress.Bytes != m.Saved.Bytes {
				t.Errorf("in the end %v", m)
			}
			break
		}
	}
	file, saved, err := n.saving(&perdurepb.SaveClusterRequest{Cluster: "main", Online: true})
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := statefile.Verify(bytes.NewReader(file), nil)
	if err != nil || saved.Bytes != uint64(len(file)) {
		t.Fatalf("%v, %v", saved, err)
	}
	if i := slices.IndexFunc(m.Stores, func(s statefile.StoreSummary) bool { return s.Name == "flights" }); i < 0 || m.Stores[i].Messages != 3 {
		t.Errorf("%+v", m)
	}
}
