package socket

import (
	"net"
	"syscall"
	"time"
)

const tcpUserTimeout = 0x12

// LimitSilence makes the system end the TCP connection below c if its peer takes no data for d.
// Otherwise TCP repeats that data for about 15 minutes, and sends no keepalives meanwhile.
func LimitSilence(c net.Conn, d time.Duration) {
	switch c := c.(type) {
	case *Conn:
		LimitSilence(c.Conn, d)
	case interface{ NetConn() net.Conn }:
		LimitSilence(c.NetConn(), d)
	case *net.TCPConn:
		// These fail only if the connection is broken, and the next read says so.
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(d.Milliseconds()))
			})
		}
	}
}
