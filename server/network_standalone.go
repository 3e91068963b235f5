package server

import (
	"context"
	"net"
	"net/netip"
	"sync"
)

// ownPeers takes the place of the listener for other servers in a standalone server. That port asks for no password,
// and a sidecar or a user of the host may share the server's loopback. So only the server itself reaches this listener.
type ownPeers struct {
	dialed chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// withOwnPeers returns a network on which the default address for peers has no socket.
func (n Network) withOwnPeers() Network {
	own, listen := &ownPeers{dialed: make(chan net.Conn), closed: make(chan struct{})}, n.listen
	n.Dial = own.dial
	n.Listen = func(address string) (net.Listener, error) {
		if address == defaults.ListenPeer {
			return own, nil
		}
		return listen(address)
	}
	return n
}

func (l *ownPeers) dial(ctx context.Context, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.dialed <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements [net.Listener].
func (l *ownPeers) Accept() (net.Conn, error) {
	select {
	case c := <-l.dialed:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *ownPeers) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (l *ownPeers) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(defaults.ListenPeer))
}
