//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

const direct = true

func read(fd uintptr, b []byte, hide bool) (int, error) {
	if !hide {
		return syscall.Read(int(fd), b)
	}
	return hidden(syscall.SYS_READ, fd, b)
}

func write(fd uintptr, b []byte) (int, error) { return hidden(syscall.SYS_WRITE, fd, b) }

// hidden makes a system call without telling the scheduler. Sockets of package net do not block.
func hidden(trap, fd uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
