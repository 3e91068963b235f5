package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/perdure/perdure/internal/wholefile"
)

// WriteFile replaces a file of a data directory. After a crash, the file has the old or the new content.
func WriteFile(dir, name string, data []byte) error {
	path := filepath.Join(dir, name)
	if err := wholefile.Replace(path, data, 0o600); err != nil {
		return fmt.Errorf("data: write %s: %w", path, err)
	}
	return nil
}

// Prepare creates a configured directory, and checks that it is writable.
func Prepare(key, dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%s: cannot create %s: %w; choose another --%[1]s, or create it with %[4]s as its owner", key, dir, err, ownUser())
		}
		return fmt.Errorf("%s: cannot create %s: %w; create its parent, or choose another --%[1]s", key, dir, err)
	}
	probe, err := os.CreateTemp(dir, ".probe-*")
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil // a server starts on a full disk, with the room that its logs have reserved
	} else if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%s: %s cannot be written: %w; mount the file system for writing, or choose another --%[1]s", key, dir, err)
	} else if err != nil {
		return fmt.Errorf("%s: %s cannot be written: %w; choose another --%[1]s, or change its owner to %[4]s", key, dir, err, ownUser())
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// ownUser names the user of this process. An image has no shell in which an operator could look that up.
func ownUser() string {
	if id := os.Geteuid(); id >= 0 {
		return fmt.Sprintf("the server's user (id %d)", id)
	}
	return "the server's user" // Windows has no such ids
}
