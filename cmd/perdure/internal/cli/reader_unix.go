//go:build unix

package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// hungUp reports whether the other end of a pipe is closed.
func hungUp(pipe *os.File) bool {
	ends := []unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(ends, 0)
	return err == nil && ends[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
