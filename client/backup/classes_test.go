//go:build integration

package backup

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

// Each storage class of a cluster has its own file in a backup.
func TestStorageClasses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStorageClasses)
}

func testStorageClasses(t *testing.T) {
	const definition = `
realm: two
clusters:
  - name: alpha
    durability: async
    services: [{name: a-1, server: s1}]
    stores:
      - {name: one, durables: [{name: keep, type: standard}]}
      - {name: two, durability: memory, durables: [{name: keep, type: shared}]}
endpoints:
  - {name: one, store: one, default_durable: keep}
  - {name: two, store: two, default_durable: keep}
`
	old := startServer(t, definition).Connect()
	publish(t, old, "one")
	publish(t, old, "two")
	dir := filepath.Join(t.TempDir(), "copy")
	made, err := Create(t.Context(), old, dir)
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, c := range made.Clusters {
		files = append(files, c.Name+" "+c.File.Name)
	}
	if want := []string{"alpha alpha.state", "alpha/memory alpha.memory.state"}; !slices.Equal(files, want) {
		t.Errorf("got %q, want %q", files, want)
	}
	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	fresh := startServer(t, "").Connect()
	for range 2 {
		if _, err := b.Restore(t.Context(), fresh); err != nil {
			t.Fatal(err)
		}
		if n := messages(t, fresh); !slices.Equal(n, []uint64{1, 1}) {
			t.Errorf("the parts have %d messages", n)
		}
	}
}
