//go:build !linux

package lean

import (
	"net"
	"time"
)

// limitSilence does nothing here. The pings find a silent peer.
func limitSilence(net.Conn, time.Duration) {}
