//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// durable returns a definition whose cluster main has a durability.
func durable(mode client.Durability) string {
	return harness.Definition(harness.Cluster{Name: "main", Durability: mode.String(), Stores: []string{"spare"}})
}

// receipt publishes a message, and returns the durability that its receipt names.
func receipt(t *testing.T, p *client.Publisher) client.Durability {
	t.Helper()
	r, err := p.Publish(within(t, 30*time.Second), &message.Message{Body: []byte("which durability?")})
	if err != nil {
		t.Fatal(err)
	}
	return r.Durability
}

// spare opens a publisher to the store that the load does not use.
func spare(t *testing.T, f *harness.Fleet) *client.Publisher {
	t.Helper()
	p, err := f.Client().Publisher(within(t, 30*time.Second), "spare")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// changing returns the status of cluster main, and an error if its durability does not change.
func changing(ctx context.Context, f *harness.Fleet) (client.ClusterStatus, error) {
	s, err := f.Status(ctx)
	if err != nil {
		return client.ClusterStatus{}, err
	}
	c, err := harness.ClusterIn(s, "main")
	if err == nil && !c.Resizing {
		err = errors.New("its services are those of the definition")
	}
	return c, err
}

// awaitDurability waits until cluster main has a durability. Then every server has a copy in
// that mode and none in another.
func awaitDurability(t *testing.T, f *harness.Fleet, p *client.Publisher, mode client.Durability) {
	t.Helper()
	harness.Await(t, time.Minute, "the cluster to have durability "+mode.String(), func(ctx context.Context) error {
		c, err := changing(ctx, f)
		switch {
		case c.Name == "":
			return err
		case err == nil || c.Durability != mode.String() || len(c.Problems) > 0:
			return fmt.Errorf("it is %+v", c)
		}
		for _, n := range f.Nodes {
			var copies []uint64
			data, err := os.ReadFile(filepath.Join(n.Data, "copies.json"))
			if err == nil {
				err = json.Unmarshal(data, &copies)
			}
			if err != nil || len(copies) != 2 { // of the realm and of the cluster
				return fmt.Errorf("server %s has the copies %v: %w", n.Name, copies, err)
			}
			if err := n.Readyz(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if got := receipt(t, p); got != mode {
		t.Errorf("the cluster has durability %v, and a receipt names %v", mode, got)
	}
}

// awaitCopies waits until two of three services have their copy in a new mode, which is the
// stronger one.
func awaitCopies(t *testing.T, f *harness.Fleet, from, to client.Durability) {
	t.Helper()
	text := fmt.Sprintf("the durability changes from %v to %v; until all services have their copy in the new mode, receipts name %v; 2 of 3 have it", from, to, from)
	harness.Await(t, 30*time.Second, "two services to have their copy", func(ctx context.Context) error {
		now, err := changing(ctx, f)
		if err == nil && !slices.Contains(now.Problems, text) {
			err = fmt.Errorf("it is %+v", now)
		}
		return err
	})
}

// TestDurabilityChanges changes the durability of a cluster under load, from each mode to
// another.
func TestDurabilityChanges(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, durable(client.Sync))
	h := harness.NewHistory(t)
	load(f, h, "main")
	p := spare(t, f)
	for _, mode := range []client.Durability{client.Async, client.Memory, client.Sync} {
		h.AwaitProgress(30 * time.Second)
		f.Apply(durable(mode))
		awaitDurability(t, f, p, mode)
	}
	h.Finish()
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitIdentical("main")
}

// TestDurabilityChangesWithFaults changes the durability of a cluster while one of its servers
// is down. So the change cannot end before that server returns.
func TestDurabilityChangesWithFaults(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, c := range []struct {
		name  string
		fault func(f *harness.Fleet, down *harness.Node) client.Durability // returns what the cluster is to have at last
	}{
		{"a server is down", func(_ *harness.Fleet, down *harness.Node) client.Durability {
			down.Start()
			return client.Sync
		}},
		{"all restart", func(f *harness.Fleet, _ *harness.Node) client.Durability {
			for _, n := range f.Nodes {
				n.Kill()
			}
			for _, n := range f.Nodes {
				n.Start()
			}
			return client.Sync
		}},
		{"the leader is killed", func(f *harness.Fleet, down *harness.Node) client.Durability {
			leader := f.Leader("main")
			down.Start()
			down.Ready()
			leader.Kill()
			leader.Start()
			return client.Sync
		}},
		{"it changes back", func(f *harness.Fleet, down *harness.Node) client.Durability {
			f.Apply(durable(client.Async))
			down.Start()
			return client.Async
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := harness.Start(t, 3, durable(client.Async))
			h := harness.NewHistory(t)
			load(f, h, "main")
			p := spare(t, f)
			h.AwaitProgress(30 * time.Second)
			down := f.Other(f.Leader("main"))
			down.Kill()
			f.Apply(durable(client.Sync))
			awaitCopies(t, f, client.Async, client.Sync)
			if got := receipt(t, p); got != client.Async {
				t.Errorf("a receipt names %v before all services have durability sync", got)
			}
			mode := c.fault(f, down)
			h.AwaitProgress(time.Minute)
			awaitDurability(t, f, p, mode)
			h.Finish()
			f.AwaitPending("main", harness.Standard, 0)
			f.AwaitIdentical("main")
		})
	}
}

// TestMemoryEndsWhileItsDurabilityChanges kills all servers of a cluster in memory that becomes
// sync. The copies in the new mode have the messages, and the cluster continues with them.
func TestMemoryEndsWhileItsDurabilityChanges(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, durable(client.Memory))
	f.Tolerate(fenced)
	p := spare(t, f)
	for range 10 {
		receipt(t, p)
	}
	f.Other(f.Leader("main")).Kill()
	f.Apply(durable(client.Sync))
	awaitCopies(t, f, client.Memory, client.Sync)
	for _, n := range f.Nodes {
		n.Kill()
	}
	for _, n := range f.Nodes {
		n.Start()
	}
	f.AwaitPending("spare", harness.Standard, 10)
	awaitDurability(t, f, spare(t, f), client.Sync)
}
