//go:build unix

package listeners

import "syscall"

// OpenFiles returns how many files this process may open. ok is false if that is not
// known. The Go runtime raised the soft limit to the hard limit when the process
// started.
func OpenFiles() (files uint64, ok bool) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, false
	}
	return uint64(limit.Cur), true
}
