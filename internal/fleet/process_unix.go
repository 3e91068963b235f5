//go:build unix && !linux

package fleet

import "syscall"

// childAttributes puts a server into its own process group, so that Ctrl-C reaches only
// this process, which then stops the server gracefully.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}

// AwaitPause does nothing on this system.
func AwaitPause(int) {}
