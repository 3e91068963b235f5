//go:build integration

package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
)

// A new backup continues in the directory of an incomplete one. It replaces only the files that the
// marker lists.
func TestCreateAgain(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCreateAgain)
}

func testCreateAgain(t *testing.T) {
	c := startServer(t, twoClusters).Connect()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"incomplete-backup.txt": "This directory holds an incomplete backup of Perdure. The next backup replaces these files:\nrealm.yaml\nalpha.state\nbeta.st",
		".manifest.json.new":    "", "realm.yaml": "old", "alpha.state": "old", ".alpha.state.new": "old", "beta.state": "mine", "notes.txt": "mine",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Create(t.Context(), c, dir); !errors.Is(err, Occupied) || !strings.Contains(err.Error(), "beta.state") {
		t.Errorf("with a file that no backup has written: %v", err)
	}
	for _, name := range []string{"beta.state", "notes.txt"} {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(b) != "mine" {
			t.Errorf("%s has %q, %v", name, b, err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "beta.state")); err != nil {
		t.Fatal(err)
	}
	if _, err := Create(t.Context(), c, dir); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if want := []string{"alpha.state", "beta.state", "manifest.json", "notes.txt", "realm.yaml"}; !slices.Equal(names, want) {
		t.Errorf("the directory has %q, want %q", names, want)
	}
	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Verify(t.Context()); err != nil {
		t.Error(err)
	}
}
