package bench

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

// lockName is the file that marks a directory as in use. The process that uses the
// directory locks it. The kernel releases the lock when that process ends, in
// whatever way.
const lockName = "perdure-bench.lock"

// claim marks a directory as used by this process until the lock is closed. The
// file gets its name only after it is locked, so no other process can find it
// unlocked by mistake.
func claim(dir string) (*flock.Flock, error) {
	lock := flock.New(filepath.Join(dir, lockName+".new"))
	if err := lock.Lock(); err != nil {
		return nil, err
	}
	if err := os.Rename(lock.Path(), filepath.Join(dir, lockName)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// sweep removes the directories of killed runs from parent. These are the
// directories with our prefix whose lock nobody holds; their servers died with the
// run. It leaves alone all that it cannot open or remove, which may belong to
// another user.
func sweep(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), dirPrefix) {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		lock := flock.New(filepath.Join(dir, lockName), flock.SetFlag(os.O_RDWR))
		if free, _ := lock.TryLock(); free {
			_ = os.RemoveAll(dir)
		}
		_ = lock.Close()
	}
}
