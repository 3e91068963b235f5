//go:build versions

package versions

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// thaw prepares three servers of this version on the directories of an archive in testdata/frozen, and starts none.
func thaw(t *testing.T, name string) *harness.Fleet {
	t.Helper()
	f := prepare(t, *newProgram)
	unpack(t, "testdata/frozen/"+name+".tar.xz", filepath.Dir(f.Nodes[0].Data))
	return f
}

// longLogMessages is the number of messages in each store of the archive long-logs.
const longLogMessages = 2500

// longBody returns the body of the message with this number in the archive long-logs. It has 16 KiB.
func longBody(n int) string { return strings.Repeat(fmt.Sprintf("%08d", n), 2048) }

// TestKilledWithLongLogs opens the directories of release 0.1.0, which was killed when its logs had several segments, with
// pending messages in each. This version continues these logs, and is killed, too.
func TestKilledWithLongLogs(t *testing.T) {
	both(t)
	f := thaw(t, "long-logs")
	f.Tolerate("may have forgotten") // the machine has restarted since the kill
	f.StartAll()
	clusters := []string{"safe", "quick"}
	for _, cluster := range clusters {
		run(t, *newProgram, f, "pub", cluster, longBody(longLogMessages))
		f.AwaitIdentical(cluster)
	}
	var wg sync.WaitGroup
	for _, n := range f.Nodes {
		wg.Go(n.Kill)
	}
	wg.Wait()
	f.StartAll()
	for _, cluster := range clusters {
		for _, durable := range []string{harness.Standard, harness.Shared} {
			f.AwaitPending(cluster, durable, longLogMessages+1)
			got := run(t, *newProgram, f, "sub", cluster, "--durable", durable, "--ack", "--count", fmt.Sprint(longLogMessages+1), "-o", "json")
			for i, m := range values(t, strings.NewReader(got)) {
				if field(m, "body") != longBody(i) || i < longLogMessages && fmt.Sprint(field(m, "id")) != fmt.Sprint(i+1) {
					t.Fatalf("message %d of %s/%s is %.40v", i, cluster, durable, m)
				}
			}
			f.AwaitPending(cluster, durable, 0)
		}
		f.AwaitIdentical(cluster)
	}
}

// TestReplacedReplicas opens directories at level 0, in which two of three services have returned with new replicas. Release 0.1.0
// has run on them last, and has refused that cluster. This version must have every message, and replace a further replica.
func TestReplacedReplicas(t *testing.T) {
	both(t)
	f := thaw(t, "replaced-replicas")
	f.Tolerate("may have forgotten")
	f.StartAll()
	f.AwaitPending("lost", harness.Standard, 3)
	f.AwaitPending("whole", harness.Standard, 2)
	f.AwaitIdentical("lost")

	s3 := f.Nodes[2]
	s3.Stop()
	s3.Wipe()
	s3.Start()
	f.AwaitState("whole", s3, "follower")
	f.AwaitPending("whole", harness.Standard, 2)
	f.AwaitIdentical("whole")

	dir := t.TempDir() + "/backup"
	run(t, *newProgram, f, "backup", "--all", dir)
	restored := prepare(t, *newProgram)
	restored.StartAll()
	run(t, *newProgram, restored, "restore", dir)
	restored.AwaitPending("lost", harness.Standard, 3)
	restored.AwaitPending("whole", harness.Standard, 2)
}

// TestUpgradeFromSavedStates upgrades a realm with a cluster in memory. Release 0.1.0 has saved all clusters when it stopped, and
// this version loads them.
func TestUpgradeFromSavedStates(t *testing.T) {
	both(t)
	f := thaw(t, "saved-states")
	f.Tolerate("may have forgotten")
	for _, n := range f.Nodes {
		n.StartWith("--load")
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
	f.AwaitPending("volatile", harness.Standard, 2)
	f.AwaitPending("volatile", harness.Shared, 3)
	f.AwaitPending("safe", harness.Standard, 2)
	run(t, *newProgram, f, "pub", "volatile", "six")
	got := run(t, *newProgram, f, "sub", "volatile", "--ack", "--count", "3")
	for i, want := range []string{"two", "three", "six"} {
		if line := strings.Split(got, "\n")[i]; !strings.Contains(line, want) {
			t.Errorf("message %d is %q, want %q", i, line, want)
		}
	}
}
