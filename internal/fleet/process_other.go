//go:build !unix

package fleet

import (
	"os"
	"syscall"
)

// The signals for servers. This system can only kill a process; it returns an error
// for other signals.
var pause, resume, terminate os.Signal = os.Interrupt, os.Interrupt, os.Kill

// childAttributes returns the default attributes.
func childAttributes() *syscall.SysProcAttr { return nil }

// AwaitPause does nothing on this system.
func AwaitPause(int) {}
