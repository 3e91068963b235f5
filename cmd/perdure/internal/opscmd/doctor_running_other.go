//go:build !unix

package opscmd

// lockHolder finds no process on this system.
func lockHolder(string) (pid int, locked bool) { return 0, false }
