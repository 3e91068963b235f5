//go:build integration

package integration

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// fenced is a part of the error in a server's log about a service that may have
// forgotten something.
const fenced = "may have forgotten"

// restarts is how often TestMemoryClusterIsRestarted restarts a server.
var restarts = flag.Int("restarts", 3, "restarts of servers of a cluster in memory")

// TestMemoryClusterIsRestarted kills and restarts the servers of a cluster in memory, one
// after the other, under load. Each of them loses its data. Its service returns with a new
// replica, which copies the data from the others, so nothing is lost.
func TestMemoryClusterIsRestarted(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "volatile", Durability: "memory"}))
	f.Tolerate(fenced)
	h := harness.NewHistory(t)
	load(f, h, "volatile")
	h.AwaitProgress(30 * time.Second)
	for i := range *restarts {
		victim := f.Nodes[i%len(f.Nodes)]
		victim.Kill()
		victim.Start()
		harness.Await(t, 30*time.Second, "the service on "+victim.Name+" to have its vote again", func(ctx context.Context) error {
			return victim.Readyz(ctx)
		})
		h.AwaitProgress(30 * time.Second)
	}
	h.Finish()
	f.AwaitPending("volatile", harness.Standard, 0)
	f.AwaitIdentical("volatile")
}

// TestMemoryClusterLosesItsMajority kills servers of a cluster in memory at once. If one
// server remains, the cluster returns with what that server has. If none remains, it
// returns empty.
func TestMemoryClusterLosesItsMajority(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "volatile", Durability: "memory"}))
	f.Tolerate(fenced)
	h := harness.NewHistory(t)
	p := h.Publish(f.Client(), "volatile", harness.Load{Rate: 100, Size: 100, Limit: 100})
	if err := p.Wait(within(t, 30*time.Second)); err != nil {
		t.Fatal(err)
	}
	f.AwaitIdentical("volatile")
	for epoch, lost := range []struct {
		servers int
		pending uint64
	}{{2, 100}, {3, 0}} {
		for _, n := range f.Nodes[:lost.servers] {
			n.Kill()
		}
		for _, n := range f.Nodes[:lost.servers] {
			n.Start()
		}
		for _, n := range f.Nodes {
			harness.Await(t, 30*time.Second, n.Name+" to be ready", n.Readyz)
		}
		f.AwaitPending("volatile", harness.Standard, lost.pending)
		status, err := f.Status(within(t, 10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		if got := status.Clusters[0].Epoch; got != uint64(epoch+1) {
			t.Errorf("%d servers lost their memory, and the cluster is in epoch %d, not %d", lost.servers, got, epoch+1)
		}
	}
}

// TestPowerLossOfAll lets all servers of an async cluster lose power at once. None of them
// knows whether it has everything, so the cluster begins its next epoch with what the most
// advanced one has.
func TestPowerLossOfAll(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	f.Tolerate(fenced)
	h := harness.NewHistory(t)
	p := h.Publish(f.Client(), "main", harness.Load{Rate: 1000, Size: 1000, Limit: 1000})
	if err := p.Wait(within(t, 30*time.Second)); err != nil {
		t.Fatal(err)
	}
	f.AwaitIdentical("main")
	for _, n := range f.Nodes {
		n.Kill()
		reboot(t, filepath.Join(n.Data, "async", "registry"))
	}
	for _, n := range f.Nodes {
		n.Start()
	}
	for _, n := range f.Nodes {
		harness.Await(t, 30*time.Second, n.Name+" to be ready", n.Readyz)
	}
	f.AwaitPending("main", harness.Standard, 1000)
	f.AwaitPending("main", harness.Shared, 1000)
	if c := f.Cluster("main"); c.Epoch != 1 {
		t.Errorf("the cluster is in epoch %d", c.Epoch)
	}
}

// reboot makes the registry of a log engine say that another boot of the machine wrote it.
func reboot(t *testing.T, registry string) {
	t.Helper()
	data, err := os.ReadFile(registry)
	if errors.Is(err, fs.ErrNotExist) {
		return // no cluster has this durability
	}
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := bytes.Cut(data, []byte("\n"))
	body = regexp.MustCompile(`"boot": "[^"]*"`).ReplaceAll(body, []byte(`"boot": "another"`))
	head := fmt.Sprintf("perdure-raftlog 1 %08x\n", crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	if err := os.WriteFile(registry, append([]byte(head), body...), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestMemoryClusterIsRestartedTooFast restarts a second server while the service on the first
// one still copies its data. Only one service has the data then, and the cluster returns with
// that.
func TestMemoryClusterIsRestartedTooFast(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "volatile", Durability: "memory"}))
	f.Tolerate(fenced)
	h := harness.NewHistory(t)
	const messages = 4000
	p := h.Publish(f.Client(), "volatile", harness.Load{Rate: 2000, Size: 30_000, Limit: messages})
	if err := p.Wait(within(t, 60*time.Second)); err != nil {
		t.Fatal(err)
	}
	f.AwaitIdentical("volatile")
	f.Nodes[2].Kill()
	f.Nodes[2].Start()
	harness.Await(t, 30*time.Second, "the service on s3 to have a new replica", func(context.Context) error {
		if !strings.Contains(f.Nodes[2].LogText(), "returns with a new replica") {
			return errors.New("not yet")
		}
		return nil
	})
	f.Nodes[1].Kill()
	f.Nodes[1].Start()
	for _, n := range f.Nodes {
		harness.Await(t, 60*time.Second, n.Name+" to be ready", n.Readyz)
	}
	f.AwaitPending("volatile", harness.Standard, messages)
}

// TestWipedDirectory empties a server's directory and restarts the server under the
// same name. It no longer knows its votes and confirmations. So its service and its replica
// of the realm group return with new replicas.
func TestWipedDirectory(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, name := range []string{"s1", "s3"} { // s1 is the one that founds realms
		t.Run(name, func(t *testing.T) {
			f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main"}))
			f.Tolerate(fenced)
			h := harness.NewHistory(t)
			load(f, h, "main")
			h.AwaitProgress(30 * time.Second)
			victim := f.Node(name)
			victim.Kill()
			victim.Wipe()
			victim.Start()
			f.AwaitState("main", victim, "follower")
			harness.Await(t, 30*time.Second, victim.Name+" to be ready", victim.Readyz)
			h.AwaitProgress(30 * time.Second)
			f.Nodes[1].Kill() // the realm needs the returned server now
			f.Apply(harness.Definition(harness.Cluster{Name: "main", Stores: []string{"more"}}))
			f.Nodes[1].Start()
			h.Finish()
			f.AwaitPending("main", harness.Standard, 0)
			f.AwaitIdentical("main")
		})
	}
}

// TestEmptyServersFormNoSecondRealm empties the directories of a majority. These
// servers must not form a new realm while a server of the old one is configured.
// That must hold whether the old server is up or down, and even if the server that
// forms realms is empty.
func TestEmptyServersFormNoSecondRealm(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main"}))
	f.Tolerate(fenced)
	status, err := f.Status(within(t, 10*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	old := status.RealmID
	for _, n := range f.Nodes {
		n.Kill()
	}
	f.Node("s1").Wipe()
	f.Node("s2").Wipe()
	f.Node("s1").Start()
	f.Node("s2").Start()
	for _, name := range []string{"s1", "s2"} {
		harness.Await(t, 10*time.Second, name+" to wait for s3", func(ctx context.Context) error {
			if err := f.Node(name).Readyz(ctx); err == nil || !strings.Contains(err.Error(), "s3") {
				return fmt.Errorf("readyz: %v", err)
			}
			return nil
		})
	}
	f.Node("s3").Start()
	for _, name := range []string{"s1", "s2"} {
		harness.Await(t, 10*time.Second, name+" to be fenced or to wait", func(ctx context.Context) error {
			err := f.Node(name).Readyz(ctx)
			if err == nil || !strings.Contains(err.Error(), fenced) && !strings.Contains(err.Error(), "waiting for core server s1 to found") {
				return fmt.Errorf("readyz: %v", err)
			}
			return nil
		})
	}
	harness.Pause(time.Second) // ten attempts at a formation
	for _, n := range f.Nodes {
		status, err := f.StatusAt(within(t, 10*time.Second), n)
		if err == nil && status.RealmID != "" && status.RealmID != old {
			t.Errorf("%s belongs to realm %s now; it was %s", n.Name, status.RealmID, old)
		}
		if err := n.Readyz(within(t, time.Second)); err == nil {
			t.Errorf("%s is ready, with the data of a majority lost", n.Name)
		}
	}
	c := f.Client(client.WithRetry(time.Second))
	if p, err := c.Publisher(within(t, 3*time.Second), "main"); err == nil {
		t.Errorf("a publisher found a leader: %v", p)
	}
}
