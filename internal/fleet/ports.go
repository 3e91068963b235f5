package fleet

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The range in which free ports are searched. It is below the ports that systems use
// for outgoing connections: a client that dials a dead server must not get the server's
// own port, and connect to itself. Ports are given out in blocks. The first port of a
// block claims the others.
const lowestPort, highestPort, blockPorts = 20_000, 32_000, 16

// claims are held until this process ends, so that no other process gets the port
// of a server that is being restarted.
var claims struct {
	sync.Mutex
	held []net.Listener
}

// FreePorts returns free ports for n servers. While this process runs, FreePorts
// does not return them to any other process on this machine.
func FreePorts(n int) ([]int, error) {
	var ports []int
	var last error
	for range 1000 {
		if len(ports) >= 3*n {
			return ports[:3*n], nil
		}
		first := lowestPort + blockPorts*rand.IntN((highestPort-lowestPort)/blockPorts)
		if err := Claim(first); err != nil {
			last = err
			continue
		}
		for port := first + 1; port < first+blockPorts; port++ {
			l, err := listen(port)
			if err != nil { // a program outside of this package uses the port
				last = err
				continue
			}
			if err := l.Close(); err != nil {
				return nil, fmt.Errorf("look for free ports: %w", err)
			}
			ports = append(ports, port)
		}
	}
	return nil, fmt.Errorf("no %d free ports between %d and %d on loopback: %w", 3*n, lowestPort, highestPort, last)
}

// Claim keeps the block of a port from FreePorts in all processes, until this process ends.
func Claim(port int) error {
	claim, err := listen(port - (port-lowestPort)%blockPorts)
	if err != nil {
		return err
	}
	claims.Lock()
	defer claims.Unlock()
	claims.held = append(claims.held, claim)
	return nil
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
