//go:build unix

package opscmd

import (
	"os"
	"syscall"
)

// lockHolder returns the process that has locked a file, without taking the lock. The id is 0 for a process of another container.
func lockHolder(path string) (pid int, locked bool) {
	f, err := os.Open(path)
	if err != nil {
		return 0, false
	}
	defer func() { _ = f.Close() }() // nothing was written
	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock); err != nil {
		return 0, false
	}
	return int(lock.Pid), lock.Type != syscall.F_UNLCK
}
