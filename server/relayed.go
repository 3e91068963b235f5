package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/perdure/perdure/server/access"
)

// This file has the receiving side of relayed calls, and what a relaying server says of the
// client. Only other servers can say it: they have a gRPC server of their own here, behind
// the peer listener. The one for clients does not read this metadata.

const (
	relayedPrincipal = "perdure-relay-principal-bin"
	relayedClient    = "perdure-relay-client"
)

var relayBackoff = backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3, MaxDelay: 500 * time.Millisecond}

// relayedCall says where a call comes from that another server relays.
type relayedCall struct {
	Server    string // that relays it
	Client    string // address from which the client has connected to that server
	Principal string // for whom the client acts, as access.Principal writes it
}

type relayedKey struct{}

// relayedBy returns where a relayed call comes from. ok is false for calls of clients that
// are connected to this server.
func relayedBy(ctx context.Context) (c relayedCall, ok bool) {
	c, ok = ctx.Value(relayedKey{}).(relayedCall)
	return c, ok
}

// onBehalf returns the context of a call to another server, on behalf of the client whose
// call has ctx. Nothing of the client's own metadata is passed on.
func (s *Server) onBehalf(ctx context.Context) (context.Context, error) {
	c := callerIn(ctx)
	if c == nil {
		return nil, errUnguarded
	}
	client := ""
	if p, ok := peer.FromContext(ctx); ok {
		client = p.Addr.String()
	}
	return metadata.NewOutgoingContext(ctx, metadata.Pairs(relayedPrincipal, c.principal().String(), relayedClient, client)), nil
}

// marked adds to a context what the relaying server says of the client.
func marked(ctx context.Context) context.Context {
	if operatorOf(ctx) != nil {
		return ctx
	}
	first := func(key string) string {
		if v := metadata.ValueFromIncomingContext(ctx, key); len(v) > 0 {
			return v[0]
		}
		return ""
	}
	c := relayedCall{Client: first(relayedClient), Principal: first(relayedPrincipal)}
	if p, ok := peer.FromContext(ctx); ok {
		c.Server = p.Addr.String()
	}
	return context.WithValue(ctx, relayedKey{}, c)
}

// relayListener passes the connections of other servers to a gRPC server.
type relayListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newRelayListener() *relayListener {
	return &relayListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// acceptPeer takes a connection that another server has opened.
func (r *relay) acceptPeer(from string, c net.Conn) {
	p := &relayPeer{serverName: serverName(from)}
	r.from.take(&relayConn{peerConn{c, p}, p})
}

func (l *relayListener) take(c *relayConn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close() // this server is stopping
	}
}

// Accept implements [net.Listener].
func (l *relayListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, errors.New("the listener is closed")
	}
}

// Close implements [net.Listener].
func (l *relayListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (l *relayListener) Addr() net.Addr { return serverName("") }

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

// dial returns a connection to the gRPC services of this server, within the process. All calls on it are those of who.
func (r *relay) dial(who access.Principal) net.Conn {
	near, far := net.Pipe()
	r.from.take(&relayConn{far, operatorAddress(who)})
	return near
}
