//go:build integration

package integration

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestNoFilesLeft opens as many connections as the servers accept, so that they cannot
// open files either. The log must continue, over several of its segments.
func TestNoFilesLeft(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	f.Tolerate("too many open files") // says the client listener
	h := harness.NewHistory(t)
	load(f, h, "main")
	p := h.Publish(f.Client(), "main", harness.Load{Size: 16 << 10, Limit: testtier.Size(6500, 10_000)}) // three segments, or five
	h.AwaitProgress(30 * time.Second)
	for _, n := range f.Nodes {
		n.LimitFiles(20)
		for range 60 {
			c, err := net.DialTimeout("tcp", n.Client, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	if err := p.Wait(within(t, 2*time.Minute)); err != nil {
		t.Error(err)
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	for _, n := range f.Nodes {
		if strings.Contains(n.LogText(), "nearly full") {
			t.Errorf("%s takes a lack of files for a full disk", n.Name)
		}
	}
}
