package bench

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// lockName is the file that marks a directory as in use. The process that uses the
// directory locks it. The kernel releases the lock when that process ends, in
// whatever way.
const lockName = "perdure-bench.lock"

// claim marks a directory as used by this process until the file is closed. The
// file gets its name only after it is locked, so no other process can find it
// unlocked by mistake.
func claim(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName+".new"), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, lockName))
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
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
		f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR, 0)
		if err != nil {
			continue
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			_ = os.RemoveAll(dir)
		}
		_ = f.Close()
	}
}
