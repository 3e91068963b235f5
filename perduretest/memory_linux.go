package perduretest

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gofrs/flock"
)

const (
	// memoryFiles is where Linux keeps files in memory.
	memoryFiles = "/dev/shm"
	// memoryRoom must be free there: containers often have 64 MiB, which a test fills.
	memoryRoom = 1 << 30
	// ownerLock is a file that the process which made the directory locks as long as it
	// lives.
	ownerLock = "owner.lock"
)

// memoryDir makes a directory in memory. If there is no room for it, dir is empty, and
// the caller puts the files on a disk.
func memoryDir() (dir string, remove func() error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(memoryFiles, &fs); err != nil || fs.Bavail*uint64(fs.Bsize) < memoryRoom {
		return "", nil
	}
	sweep(memoryFiles)
	dir, err := os.MkdirTemp(memoryFiles, "perduretest-")
	if err != nil {
		return "", nil
	}
	// Lock the file before it gets its name. Otherwise another process could remove the
	// directory.
	lock := flock.New(filepath.Join(dir, "new.lock"))
	err = errors.Join(lock.Lock(), os.Rename(lock.Path(), filepath.Join(dir, ownerLock)))
	remove = func() error { return errors.Join(os.RemoveAll(dir), lock.Close()) }
	if err != nil {
		_ = remove() // there is a disk
		return "", nil
	}
	return dir, remove
}

// sweep removes the directories of tests that ended without their cleanup, for example
// at their time limit. Otherwise they would take memory until the machine restarts.
func sweep(where string) {
	locks, _ := filepath.Glob(filepath.Join(where, "perduretest-*", ownerLock)) // the pattern is right
	for _, name := range locks {
		lock := flock.New(name, flock.SetFlag(os.O_RDONLY))
		if free, _ := lock.TryLock(); free { // after an error it is somebody else's, or just removed
			_ = os.RemoveAll(filepath.Dir(name)) // the next one tries again
		}
		_ = lock.Close() // nothing was written
	}
}
