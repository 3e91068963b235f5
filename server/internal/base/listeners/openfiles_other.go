//go:build !unix

package listeners

// OpenFiles is not supported on this system.
func OpenFiles() (files uint64, ok bool) { return 0, false }
