//go:build !linux && !darwin

package datadir

// DiskRoom is not supported on this system.
func DiskRoom(string) (size, free uint64) { return 0, 0 }
