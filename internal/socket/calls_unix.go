//go:build unix && (!linux || race)

package socket

import "syscall"

const direct = true

// These calls are not hidden. The race detector learns from them that a write comes before its read.

func read(fd uintptr, b []byte, _ bool) (int, error) { return syscall.Read(int(fd), b) }
func write(fd uintptr, b []byte) (int, error)        { return syscall.Write(int(fd), b) }
