//go:build linux || darwin

package backups

import "syscall"

// freeBytes returns the room on the disk of a directory, or 0 after an error.
func freeBytes(dir string) uint64 {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return 0
	}
	return s.Bavail * uint64(s.Bsize)
}
