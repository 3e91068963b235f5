//go:build linux || darwin

package datadir

import "syscall"

// DiskRoom returns the size of the disk of a directory, and how much of it is free. Both are 0
// if they are not known.
func DiskRoom(dir string) (size, free uint64) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, 0
	}
	return s.Blocks * uint64(s.Bsize), s.Bavail * uint64(s.Bsize)
}
