//go:build disks

package greedy

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const backlogRealm = `
realm: tests
clusters:
  - name: fast
    durability: memory
    services: [{name: s1, server: s1}, {name: s2, server: s2}, {name: s3, server: s3}]
    stores: [{name: backlog, endpoint: true, durables: [{name: forgotten, type: shared}]}]
  - {name: main, stores: [{name: small, endpoint: true, durables: [{name: kept, type: shared}]}]}
`

// TestBacklogUnderMemoryCap forgets a durable on servers with default settings. A follower has half the memory
// of the others. The harness fails the test if the kernel ends a server.
func TestBacklogUnderMemoryCap(t *testing.T) {
	const smallest = 256 << 20
	program := harness.Program(t)
	var caps []*capped
	for _, bytes := range []int{2 * smallest, 2 * smallest, smallest} {
		c := newCapOf(t, program, bytes)
		if c.how != byGroup {
			t.Logf("NOT RUN: servers at the end of their memory; this machine allows only %s", c.how)
			return
		}
		caps = append(caps, c)
	}
	f := harness.New(t, len(caps))
	f.Tolerate("short of memory")
	for i, n := range f.Nodes {
		n.Program = caps[i].script
	}
	f.StartAll()
	f.Apply(backlogRealm)
	c := f.Client()
	await := func(what string, do func(context.Context) error) { harness.Await(t, 2*time.Minute, what, do) }
	body := make([]byte, 128<<10)
	publish := func(ctx context.Context, endpoint string) error {
		_, err := c.Tx().NoWait().Publish(endpoint, &message.Message{Body: body}).Commit(ctx)
		return err
	}
	await("s1 to lead", func(ctx context.Context) error {
		_, err := c.Admin().LeadCluster(ctx, "fast", "s1")
		return err
	})

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var refusal error
	for sent := 0; refusal == nil && sent < 2*smallest; sent += len(body) {
		refusal = publish(ctx, "backlog")
	}
	if !errors.Is(refusal, perdure.ErrStoreFull) || !strings.Contains(refusal.Error(), "store backlog takes no messages now: server s3 is short of memory") {
		t.Fatalf("the last publish got %v", refusal)
	}
	await("the status to name the durable", func(ctx context.Context) error {
		status, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		return harness.HasProblem(status, "in durable forgotten")
	})
	await("a backup", func(ctx context.Context) error {
		_, err := c.Admin().SaveCluster(ctx, "fast", perdure.SaveRequest{Online: true, Out: func() (io.Writer, error) { return io.Discard, nil }})
		return err
	})
	await("a purge", func(ctx context.Context) error {
		_, err := c.Admin().PurgeStore(ctx, "backlog", 0)
		return err
	})
	await("publishing to continue", func(ctx context.Context) error { return errors.Join(publish(ctx, "backlog"), publish(ctx, "small")) })
	t.Logf("s3 had at most %d of %d MiB", caps[2].peak()>>20, smallest>>20)
}
