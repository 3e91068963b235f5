package relay

import (
	"errors"
	"net"
	"sync"

	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/socket"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// listener passes the connections of other servers to a gRPC server.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newListener() *listener {
	return &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// AcceptPeer takes a connection that another server has opened.
func (r *Relay) AcceptPeer(from string, c net.Conn) {
	p := &relayPeer{serverName: serverName(from)}
	r.from.take(&relayConn{peerConn{c, p}, p})
}

func (l *listener) take(c *relayConn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close() // this server is stopping
	}
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, errors.New("the listener is closed")
	}
}

// Close implements [net.Listener].
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (l *listener) Addr() net.Addr { return serverName("") }

// relayConn is a connection whose remote address is the name of the other server, or an operator.
type relayConn struct {
	net.Conn
	from net.Addr
}

func (c *relayConn) RemoteAddr() net.Addr { return c.from }

// peerConn is the connection of a relaying server. It records its end before gRPC ends its streams.
type peerConn struct {
	net.Conn
	from *relayPeer
}

// Read implements [net.Conn].
func (c peerConn) Read(b []byte) (int, error) { return c.note(c.Conn.Read(b)) }

// Write implements [net.Conn].
func (c peerConn) Write(b []byte) (int, error) { return c.note(c.Conn.Write(b)) }

func (c peerConn) note(n int, err error) (int, error) {
	if err != nil {
		c.from.lost.Store(true)
	}
	return n, err
}

// Close implements [net.Conn].
func (c peerConn) Close() error {
	c.from.lost.Store(true)
	return c.Conn.Close()
}

// serverName is the name of a server, in place of a network address.
type serverName string

// Network implements [net.Addr].
func (serverName) Network() string { return "server" }

func (n serverName) String() string { return string(n) }

// Dial returns a connection to the gRPC services of this server, within the process. All calls on it are those of who.
func (r *Relay) Dial(who access.Principal) net.Conn {
	near, far := net.Pipe()
	r.from.take(&relayConn{far, guard.OperatorAddress(who, nil)})
	return near
}

// DialLean is Dial for a client with the lean transport. A frame then costs no goroutine but its reader.
// disconnected is as for [guard.OperatorAddress].
func (r *Relay) DialLean(who access.Principal, disconnected func(why string)) net.Conn {
	near, far := socket.Pipe()
	s := lean.NewSocket(far)
	r.Lean.Serve(&relayConn{s, guard.OperatorAddress(who, disconnected)}, s, nil, nil)
	return near
}
