package delay

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

// clockMonotonic is CLOCK_MONOTONIC.
const clockMonotonic = 1

// alarm is a timer of the kernel that the runtime polls like a connection. The runtime's
// own timers are up to a millisecond late. A sleep in the kernel would keep one of the
// runtime's processors from the clients.
type alarm struct {
	fd   uintptr
	file *os.File // nil if the kernel has refused a timer
}

func newAlarm() alarm {
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, clockMonotonic, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return alarm{}
	}
	return alarm{fd, os.NewFile(fd, "timer")}
}

// sleep waits for d, which is positive. If the kernel's timer fails, it uses the runtime's.
func (a alarm) sleep(d time.Duration) {
	if a.file != nil {
		once := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(d))}
		if _, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, a.fd, 0, uintptr(unsafe.Pointer(&once)), 0, 0, 0); errno == 0 {
			var expiries [8]byte
			if _, err := a.file.Read(expiries[:]); err == nil {
				return
			}
		}
	}
	time.Sleep(d)
}

func (a alarm) close() { _ = a.file.Close() }
