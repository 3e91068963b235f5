package testnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// The network chooses ports from this range, in turn. Tests may name lower ones.
const firstPort, ports = 20000, 45000

// backlog is how many connections may wait for Accept, as on Linux. A listener refuses further ones.
const backlog = 4096

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Host is a named place in a network. The name only selects links: all hosts share the addresses,
// as the processes of one machine do, and a host may listen on any IP address.
type Host struct {
	network *Network
	name    string
	ip      netip.Addr
}

// Host returns the host with a name.
func (n *Network) Host(name string) Host { return Host{network: n, name: name} }

// From returns the same host, whose connections come from ip. Otherwise they come from the IP address that they go to.
func (h Host) From(ip netip.Addr) Host {
	h.ip = ip
	return h
}

// FreeAddress returns a loopback address with a port that the network has not given out.
func (n *Network) FreeAddress() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return netip.AddrPortFrom(loopback, n.freePort()).String()
}

func (n *Network) freePort() uint16 {
	for {
		n.mu.lastPort++
		if port := firstPort + n.mu.lastPort%ports; len(n.mu.listeners[port]) == 0 {
			return uint16(port)
		}
	}
}

func resolve(address string) (netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: service}
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case host == "":
		ip = netip.IPv6Unspecified()
	case host == "localhost":
		ip = loopback
	case err != nil:
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}

// listenerAt returns the listener that has an address, or nil. The caller holds the lock.
func (n *Network) listenerAt(at netip.AddrPort) *listener {
	for _, l := range n.mu.listeners[int(at.Port())] {
		if ip := l.at.Addr(); ip == at.Addr() || ip.IsUnspecified() || at.Addr().IsUnspecified() {
			return l
		}
	}
	return nil
}

// Listen opens a listener. Port 0 chooses a free port.
func (h Host) Listen(address string) (net.Listener, error) {
	at, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), n.freePort())
	}
	if n.listenerAt(at) != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	l := &listener{host: h, at: at}
	l.wake.L = &n.mu
	n.mu.listeners[int(at.Port())] = append(n.mu.listeners[int(at.Port())], l)
	return l, nil
}

// DialContext is Dial in the form that [net/http.Transport] takes.
func (h Host) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return h.Dial(ctx, address)
}

// Dial connects to a listener. It takes one round trip, also when it is refused.
func (h Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(loopback, to.Port())
	}
	c, err := h.dial(ctx, to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

func (h Host) dial(ctx context.Context, to netip.AddrPort) (*conn, error) {
	trip := time.NewTimer(h.roundTrip(to))
	defer trip.Stop()
	select {
	case <-trip.C:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		c, changed, err := h.connect(to)
		if changed == nil {
			return c, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (h Host) roundTrip(to netip.AddrPort) time.Duration {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.listenerAt(to); l != nil {
		return n.link(h.name, l.host.name).latency() + n.link(l.host.name, h.name).latency()
	}
	return 2 * Latency
}

// connect makes both ends of a connection. If a link is silent, it returns a channel that tells when to try again.
func (h Host) connect(to netip.AddrPort) (_ *conn, changed <-chan struct{}, _ error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	refused := os.NewSyscallError("connect", syscall.ECONNREFUSED)
	l := n.listenerAt(to)
	if l == nil {
		return nil, nil, refused
	}
	there, back := n.link(h.name, l.host.name), n.link(l.host.name, h.name)
	if there.Cut || len(l.waiting) == backlog {
		return nil, nil, refused
	}
	if there.Silent || back.Silent {
		return nil, n.mu.changed, nil
	}
	if !h.ip.IsValid() {
		h.ip = to.Addr()
	}
	near, far := n.newConn(netip.AddrPortFrom(h.ip, n.freePort()), there, there), n.newConn(to, back, there)
	near.peer, far.peer = far, near
	l.waiting = append(l.waiting, far)
	l.wake.Signal()
	return near, nil, nil
}

type listener struct {
	host Host
	at   netip.AddrPort

	wake    sync.Cond // on the lock of the network
	waiting []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	l.wake.L.Lock()
	defer l.wake.L.Unlock()
	for len(l.waiting) == 0 {
		if l.closed {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
		}
		l.wake.Wait()
	}
	c := l.waiting[0]
	l.waiting = slices.Delete(l.waiting, 0, 1)
	return c, nil
}

// Close also closes the connections that wait for Accept.
func (l *listener) Close() error {
	n, port := l.host.network, int(l.at.Port())
	n.mu.Lock()
	defer n.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	n.mu.listeners[port] = slices.DeleteFunc(n.mu.listeners[port], func(other *listener) bool { return other == l })
	for _, c := range l.waiting {
		c.close()
	}
	l.closed, l.waiting = true, nil
	l.wake.Broadcast()
	return nil
}
