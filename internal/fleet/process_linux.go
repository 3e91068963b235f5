package fleet

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// childAttributes puts a server into its own process group, so that Ctrl-C reaches only
// this process, which then stops the server gracefully. It also makes the kernel kill the
// server if this process dies without stopping it.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// AwaitPause waits until a child has stopped after SIGSTOP, or has ended, but at most for 10 seconds. On a busy machine,
// its threads may run on for a while after the signal.
func AwaitPause(pid int) {
	for range 10_000 {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil)
		if err != nil || info.Signo != 0 {
			return
		}
		time.Sleep(time.Millisecond)
	}
}
