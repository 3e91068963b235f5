//go:build !linux

package socket

import (
	"net"
	"time"
)

// LimitSilence does nothing on this system.
func LimitSilence(net.Conn, time.Duration) {}
