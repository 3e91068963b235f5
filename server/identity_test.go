package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/server/internal/base/datadir"
)

func TestIdentityIsKept(t *testing.T) {
	dir := t.TempDir()
	first, err := datadir.OpenIdentity(dir, "s1")
	if err != nil || first.Install == 0 {
		t.Fatalf("%+v: %v", first, err)
	}
	first.Server, first.Realm, first.Proposed = 7, datadir.RealmID{1, 2}, datadir.RealmID{3}
	if err := first.Save(dir); err != nil {
		t.Fatal(err)
	}
	again, err := datadir.OpenIdentity(dir, "s1")
	if err != nil || *again != *first {
		t.Fatalf("%+v, want %+v: %v", again, first, err)
	}
	other, err := datadir.OpenIdentity(t.TempDir(), "s1")
	if err != nil || other.Install == first.Install {
		t.Fatalf("another directory is install %d, too: %v", other.Install, err)
	}
	// No temporary file is left, and other users cannot read the identity.
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 {
		t.Fatalf("%v: %v", files, err)
	}
	if info, err := files[0].Info(); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v: %v", info.Mode(), err)
	}
}

// A write that fails leaves the old file, and no temporary file.
func TestWriteFileFails(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "taken", "x"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := datadir.WriteFile(dir, "taken", []byte("y")); err == nil || !strings.Contains(err.Error(), "taken") {
		t.Errorf("over a directory: %v", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 {
		t.Errorf("left behind: %v, %v", files, err)
	}
}
