//go:build !linux && !darwin

package datadir

// diskRoom is not supported on this system.
func diskRoom(string) (size, free uint64) { return 0, 0 }
