//go:build integration

package clustercmd

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// The parts of a cluster are saved into files of their own, and a file is loaded into the parts that have
// its stores now.
//
//lint:ignore house commands connect through sockets
func TestPartsAreSavedAndLoaded(t *testing.T) {
	t.Parallel()
	const definition = `realm: shop
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, durables: [{name: d, type: standard}]}
      - {name: quotes, durability: memory, durables: [{name: d, type: standard}]}
endpoints:
  - {name: orders, store: orders}
  - {name: quotes, store: quotes}
`
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir := t.TempDir()
	run := func(servers *perduretest.Cluster, command func(*cli.Program) *cobra.Command, args ...string) {
		t.Helper()
		var out bytes.Buffer
		cmd := command(&cli.Program{Stdout: &out, Stderr: &out})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs(append(args, "--connect", servers.Addresses()))
		if err := cmd.ExecuteContext(ctx); err != nil {
			t.Fatalf("%s %q: %v\n%s", cmd.Name(), args, err, &out)
		}
	}
	// messages returns what each part has.
	messages := func(c *client.Client) (n []uint64) {
		t.Helper()
		s, err := c.Admin().Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range s.Clusters {
			n = append(n, part.Stores[0].Messages)
		}
		return n
	}

	old := perduretest.Start(t, perduretest.Realm(definition))
	c := old.Connect(t)
	for _, endpoint := range []string{"orders", "quotes"} {
		p, err := c.Publisher(ctx, endpoint)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Publish(ctx, &message.Message{}); err != nil {
			t.Fatal(err)
		}
		if err := p.Close(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := admin.New(c).SuspendCluster(ctx, "main"); err != nil {
		t.Fatal(err)
	}
	run(old, clusterSaveCommand, "main")
	run(old, clusterSaveCommand, "main", "--output", filepath.Join(dir, "main.state"))
	run(old, clusterSaveCommand, "main", "--store", "quotes", "--output", filepath.Join(dir, "quotes.state"))
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
	}
	if want := []string{"main.async.state", "main.memory.state", "quotes.state"}; !slices.Equal(names, want) {
		t.Errorf("the files are %q, want %q", names, want)
	}

	// The stores have changed their places.
	swapped := strings.NewReplacer("name: orders, durables", "name: orders, durability: memory, durables", "quotes, durability: memory", "quotes").Replace(definition)
	fresh := perduretest.Start(t, perduretest.Realm(swapped))
	c = fresh.Connect(t)
	run(fresh, clusterRestoreCommand, "main", filepath.Join(dir, "main.async.state"))
	if n := messages(c); !slices.Equal(n, []uint64{0, 1}) {
		t.Errorf("after one file, the parts have %d messages", n)
	}
	run(fresh, clusterLoadCommand, "main", filepath.Join(dir, "quotes.state"))
	if n := messages(c); !slices.Equal(n, []uint64{1, 1}) {
		t.Errorf("after both files, the parts have %d messages", n)
	}
	if err := abortLoads(ctx, c, "main"); !errors.Is(err, client.ErrNoSuchLoad) {
		t.Errorf("nothing is being loaded, but: %v", err)
	}
}
