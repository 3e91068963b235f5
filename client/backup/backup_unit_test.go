package backup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectoriesRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Read(dir); !errors.Is(err, NoBackup) {
		t.Errorf("an empty directory is read: %v", err)
	}
	if err := Prepare(dir); err != nil {
		t.Errorf("an empty directory: %v", err)
	}
	write("notes.txt")
	if err := Prepare(dir); !errors.Is(err, Occupied) {
		t.Errorf("a directory with other files: %v", err)
	}
	write(realmName)
	if err := Prepare(dir); !errors.Is(err, Occupied) || !strings.Contains(err.Error(), "may be your own") {
		t.Errorf("a directory with a definition: %v", err)
	}
	write(manifestName)
	if err := Prepare(dir); !errors.Is(err, Occupied) {
		t.Errorf("a backup: %v", err)
	}
	if _, err := Read(dir); !errors.Is(err, NoBackup) {
		t.Errorf("a bad manifest is read: %v", err)
	}
}
