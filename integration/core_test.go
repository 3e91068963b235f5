//go:build integration

package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// changeCore makes other servers the core servers, and calls meanwhile as soon as the change is
// recorded. It returns when the change is complete and every running server is ready.
func changeCore(f *harness.Fleet, t *testing.T, meanwhile func(), names ...string) {
	t.Helper()
	admin := admin.New(f.Client(client.WithRetry(client.RetryForever)))
	before, err := admin.CoreServers(within(t, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	changed := make(chan error, 1)
	ctx := within(t, 2*time.Minute)
	go func() {
		_, err := admin.ChangeCoreServers(ctx, names)
		changed <- err
	}()
	if meanwhile != nil {
		harness.Await(t, time.Minute, "the change to be recorded", func(ctx context.Context) error {
			now, err := admin.CoreServers(ctx)
			if err == nil && now.Revision == before.Revision {
				err = fmt.Errorf("revision %d", now.Revision)
			}
			return err
		})
		meanwhile()
	}
	if err := <-changed; err != nil {
		t.Fatalf("change the core servers to %v: %v", names, err)
	}
	for _, n := range f.Nodes {
		if n.Running() {
			n.Ready()
		}
	}
}

// realmLeader returns the server that leads the realm group.
func realmLeader(f *harness.Fleet, t *testing.T) *harness.Node {
	t.Helper()
	var leader *harness.Node
	harness.Await(t, time.Minute, "the realm to have a leader", func(ctx context.Context) error {
		core, err := admin.New(f.Client()).CoreServers(ctx)
		if err != nil {
			return err
		}
		for _, s := range core.Servers {
			if s.State == "leader" {
				leader = f.Node(s.Name)
				return nil
			}
		}
		return fmt.Errorf("core servers %+v", core.Servers)
	})
	return leader
}

// TestCoreServersUnderLoad changes the core servers while clients work: more, fewer, and another
// one for one that is dead. Meanwhile it kills the realm's leader, and restarts all servers. They
// always start with the first list of core servers.
func TestCoreServersUnderLoad(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	on := func(stores ...string) string {
		return harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1", "s2", "s3"}, Stores: stores})
	}
	f := harness.Start(t, 3, on())
	f.Tolerate(fenced) // a server that was killed while it left the group, and is to come back
	f.Auxiliary("s4")
	f.Auxiliary("s5")
	h := harness.NewHistory(t)
	load(f, h, "main")
	h.AwaitProgress(30 * time.Second)

	changeCore(f, t, nil, "s1", "s2", "s3", "s4", "s5")
	f.Apply(on("grown"))

	changeCore(f, t, func() {
		leader := realmLeader(f, t)
		leader.Kill()
		leader.Start()
	}, "s1", "s4", "s5")
	h.AwaitProgress(30 * time.Second)

	// A dead one is replaced. It returns as an auxiliary server, and still hosts its service.
	f.Node("s1").Kill()
	changeCore(f, t, nil, "s3", "s4", "s5")
	f.Node("s1").Start()
	f.Node("s1").Ready()
	h.AwaitProgress(30 * time.Second)

	// No server of the list with which the others start is a core server any more.
	changeCore(f, t, func() {
		for _, n := range f.Nodes {
			n.Kill()
		}
		for _, n := range f.Nodes {
			n.Start()
		}
	}, "s4")
	f.Apply(on("grown", "shrunk"))
	changeCore(f, t, nil, "s1", "s2", "s3")
	f.Apply(on())
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitIdentical("main")
}
