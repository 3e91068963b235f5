//go:build integration && disks

package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// smallDisk is the size of the disks that become full.
const smallDisk = 350 << 20

// onSmallDisks gives each server its own file system, in memory. That needs the right
// to mount (CAP_SYS_ADMIN). Root has it, but usually not in a container. So these tests
// have a build tag, and their own section in .ci/run: go test -tags integration,disks.
func onSmallDisks(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	onDisks(t, smallDisk, nodes...)
}

func onDisks(t *testing.T, size int64, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := os.MkdirAll(n.Data, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Mount("tmpfs", n.Data, "tmpfs", 0, fmt.Sprintf("size=%d", size)); err != nil {
			t.Fatalf("this test mounts small file systems: run it as root, in a container with --cap-add SYS_ADMIN: %v", err)
		}
		t.Cleanup(func() {
			n.Kill()
			if err := syscall.Unmount(n.Data, 0); err != nil {
				t.Errorf("unmount %s: %v", n.Data, err)
			}
		})
	}
}

// TestFullDisk publishes until the disks of all servers are full. No server may end,
// neither then nor after a restart. The servers refuse new messages. Publishing must
// continue by itself when subscribers have acknowledged messages.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	for durability, rounds := range map[string]int{"sync": testtier.Size(1, 2), "async": 1} {
		t.Run(durability, func(t *testing.T) {
			f := harness.New(t, 3)
			onSmallDisks(t, f.Nodes...)
			f.StartAll()
			f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: durability}))
			h := harness.NewHistory(t)
			p := h.Publish(f.Client(), "main", harness.Load{Size: 8 << 10})
			for round := range rounds {
				f.AwaitWarning("main", "takes no messages now", true)
				t.Logf("round %d: full with %d messages confirmed", round, p.Confirmed())
				harness.Pause(3 * time.Second) // the publisher goes on trying, and the lead may move once more
				other, err := f.Client().Publisher(within(t, 30*time.Second), "main", client.WithRetry(client.RetryNever))
				if err != nil {
					t.Fatal(err)
				}
				if err := refusedAsFull(within(t, 30*time.Second), other); err != nil {
					t.Error(err)
				}
				for _, n := range f.Nodes {
					n.Stop()
					n.Start()
					n.Ready()
				}
				full := p.Confirmed()
				subscribers := []*harness.Consuming{h.Subscribe(f.Client(), "main"), h.Subscribe(f.Client(), "main", client.SubscriberName(harness.Worker))}
				harness.Await(t, 2*time.Minute, "publishing to go on", func(context.Context) error {
					if now := p.Confirmed(); now < full+20_000 {
						return fmt.Errorf("%d messages were confirmed on full disks, %d now", full, now)
					}
					return nil
				})
				if round < rounds-1 {
					for _, s := range subscribers {
						if err := s.Close(within(t, 30*time.Second)); err != nil {
							t.Error(err)
						}
					}
				}
			}
			h.Finish()
			f.AwaitPending("main", harness.Standard, 0)
			f.AwaitPending("main", harness.Shared, 0)
			f.AwaitIdentical("main")
			f.AwaitWarning("main", "nearly full", false)
		})
	}
}

// TestOneFullDisk has one server on a small disk. It falls behind, and the others do
// not wait for it. It must catch up after messages were acknowledged. The leader keeps
// its log for half a minute for a server that accepts no entries, then it sends a
// snapshot.
func TestOneFullDisk(t *testing.T) {
	t.Parallel()
	f := harness.New(t, 3)
	small := f.Nodes[2]
	onSmallDisks(t, small)
	onDisks(t, 8*smallDisk, f.Nodes[:2]...) // the disk of the machine may be nearly full
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async", Weight: 2}))
	h := harness.NewHistory(t)
	p := h.Publish(f.Client(), "main", harness.Load{Size: 8 << 10, Limit: 50_000}) // 400 MB
	if err := p.Wait(within(t, 2*time.Minute)); err != nil {
		t.Fatal(err)
	}
	f.AwaitWarning("main", "the disk of server s3 is nearly full: make room", true)
	h.Subscribe(f.Client(), "main")
	h.Subscribe(f.Client(), "main", client.SubscriberName(harness.Worker))
	h.Finish()
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitPending("main", harness.Shared, 0)
	f.AwaitIdentical("main")
	f.AwaitWarning("main", "nearly full", false)
}

// TestLoadOnFullDisk loads a saved state. The disk has no room for it beside the
// messages that it would replace. The load must be refused, and it must be possible to
// end it. The messages must remain.
func TestLoadOnFullDisk(t *testing.T) {
	t.Parallel()
	f := harness.New(t, 1)
	onSmallDisks(t, f.Nodes...)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1"}}))
	h := harness.NewHistory(t)
	p := h.Publish(f.Client(), "main", harness.Load{Size: 8 << 10, Limit: 22_000}) // 180 MB
	if err := p.Wait(within(t, 2*time.Minute)); err != nil {
		t.Fatal(err)
	}
	ctx, admin := within(t, 2*time.Minute), admin.New(f.Client())
	if _, err := admin.SuspendCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	var state bytes.Buffer
	if _, err := f.Save(ctx, f.Nodes[0], &perdurepb.SaveClusterRequest{Cluster: "main"}, &state); err != nil {
		t.Fatal(err)
	}
	_, err := f.Load(ctx, f.Nodes[0], &perdurepb.LoadOpen{Cluster: "main", Replace: true}, bytes.NewReader(state.Bytes()))
	if err == nil || !strings.Contains(err.Error(), "nearly full") {
		t.Errorf("a load of %d MiB: %v", state.Len()>>20, err)
	}
	if err := admin.AbortLoad(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	if err := admin.ResumeCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	h.Subscribe(f.Client(), "main")
	h.Subscribe(f.Client(), "main", client.SubscriberName(harness.Worker))
	h.Finish()
	f.AwaitWarning("main", "nearly full", false)
}

// refusedAsFull publishes once.
func refusedAsFull(ctx context.Context, p *client.Publisher) error {
	_, err := p.Publish(ctx, &message.Message{Body: []byte("one more")})
	if !errors.Is(err, client.ErrStoreFull) || errors.Is(err, client.ErrOutcomeUnknown) {
		return fmt.Errorf("a message to full disks: %w", err)
	}
	return p.Close(ctx)
}
