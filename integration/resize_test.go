//go:build integration

package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestClusterIsResized gives a cluster more, fewer and other services under load. Among
// them, each server is replaced while it leads.
func TestClusterIsResized(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	on := func(servers ...string) string {
		return harness.Definition(harness.Cluster{Name: "main", Servers: servers})
	}
	f := harness.Start(t, 3, on("s1", "s2", "s3"))
	f.Auxiliary("s4")
	f.Auxiliary("s5")
	h := harness.NewHistory(t)
	load(f, h, "main")
	servers := []string{"s1", "s2", "s3"}
	resize := func(to []string) {
		h.AwaitProgress(30 * time.Second)
		f.Apply(on(to...))
		for _, name := range to {
			harness.Await(t, 30*time.Second, name+" to be ready", f.Node(name).Readyz)
		}
	}
	resize([]string{"s1", "s2", "s3", "s4", "s5"})
	resize([]string{"s1", "s2", "s3"})
	for _, spare := range []string{"s4", "s5", "s1"} {
		next := slices.Clone(servers)
		next[slices.Index(next, f.Leader("main").Name)] = spare
		if slices.Contains(servers, spare) {
			continue
		}
		resize(next)
		servers = next
	}
	h.Finish()
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitIdentical("main")
}

// TestMovedBeforeItBegins corrects the definition of a cluster that cannot begin, because two
// of its servers are missing. One of them comes later.
func TestMovedBeforeItBegins(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.New(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1", "s4", "typo"}}))
	harness.Await(t, 30*time.Second, "s1 to wait for the others", func(ctx context.Context) error {
		if err := f.Node("s1").Readyz(ctx); err == nil || !strings.Contains(err.Error(), "a new cluster begins when") {
			return fmt.Errorf("readyz: %w", err)
		}
		return nil
	})
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1", "s4", "s2"}}))
	f.Auxiliary("s4")
	for _, n := range f.Nodes {
		harness.Await(t, 30*time.Second, n.Name+" to be ready", n.Readyz)
	}
	f.AwaitIdentical("main")
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1", "s4", "s3"}}))
	harness.Await(t, 30*time.Second, "s3 to be ready", f.Node("s3").Readyz)
	f.AwaitIdentical("main")
}
