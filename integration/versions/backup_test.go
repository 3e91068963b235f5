//go:build versions

package versions

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/integration/harness"
)

// Release 0.3.0 has no holds. So a backup pauses a cycle of links as an operator does, and lists it in its directory.
func TestBackupOfCycleBesideLastRelease(t *testing.T) {
	mixes(t, "0.3.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Nodes[2].Program = programOf("0.3.0")
	f.StartAll()
	f.Apply(strings.Replace(twoClusters, "endpoints:", "links: [{name: mesh, from: [orders, copies], to: [orders, copies]}]\nendpoints:", 1))
	c, ctx, dir := f.Client(), within(t, 2*time.Minute), t.TempDir()
	var listed []byte
	if _, err := backup.Create(ctx, c, dir, backup.WithProgress(func(backup.Progress) {
		listed, _ = os.ReadFile(filepath.Join(dir, backup.PausedLinksFile))
	})); err != nil || !strings.HasSuffix(string(listed), "\nmesh\n") {
		t.Fatalf("the backup has listed %q: %v", listed, err)
	}
	harness.Await(t, time.Minute, "the link is resumed", func(ctx context.Context) error {
		pairs, err := c.Admin().Links(ctx)
		if slices.ContainsFunc(pairs, func(l client.LinkStatus) bool { return l.State == "paused" }) {
			return fmt.Errorf("the pairs are %+v", pairs)
		}
		return err
	})
	if events := run(t, *newProgram, f, "events", "--kind", "link"); !strings.Contains(events, "was paused") || !strings.Contains(events, "was resumed") {
		t.Errorf("the events are:\n%s", events)
	}
}
