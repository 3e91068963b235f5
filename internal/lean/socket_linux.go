package lean

import (
	"net"
	"syscall"
	"time"
)

const tcpUserTimeout = 0x12

// limitSilence makes the system end a TCP connection whose peer acknowledges no data for d.
func limitSilence(c net.Conn, d time.Duration) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	// If this fails, the pings find the silent peer.
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(d.Milliseconds()))
		})
	}
}
