package meter

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/perdure/perdure/internal/socket"
)

// Credentials are the credentials of a gRPC server whose connections are metered. The server
// must have no read buffer of its own (grpc.ReadBufferSize(0)).
type Credentials struct {
	meter *Meter
	inner credentials.TransportCredentials // nil: connections without TLS
}

// Credentials returns credentials that use inner for the handshake. If inner is nil, there is
// none.
func (m *Meter) Credentials(inner credentials.TransportCredentials) *Credentials {
	return &Credentials{m, inner}
}

// ServerHandshake implements [credentials.TransportCredentials].
func (c *Credentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.Join(raw, socket.New(raw))
	if err != nil {
		return nil, nil, err
	}
	return conn, info, nil
}

// Join is ServerHandshake for a caller that has its own layer above raw. That layer, conn, must read ahead.
func (c *Credentials) Join(raw, conn net.Conn) (_ *Conn, info credentials.AuthInfo, err error) {
	if c.inner != nil {
		if conn, info, err = c.inner.ServerHandshake(conn); err != nil {
			return nil, nil, err
		}
	}
	joined := c.meter.join(conn)
	joined.raw = raw
	return joined, info, nil
}

func (m *Meter) join(conn net.Conn) *Conn {
	c := &Conn{Conn: conn, meter: m, closed: make(chan struct{}), admitted: make(chan struct{}), proof: newProof(), open: map[uint32]*Call{}}
	c.in.skip = prefaceLen
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.conns[c] = struct{}{}
	return c
}

// ClientHandshake implements [credentials.TransportCredentials]. A server does not call it.
func (c *Credentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these are the credentials of a server")
}

// Info implements [credentials.TransportCredentials].
func (c *Credentials) Info() credentials.ProtocolInfo {
	if c.inner == nil {
		return credentials.ProtocolInfo{}
	}
	return c.inner.Info()
}

// Clone implements [credentials.TransportCredentials].
func (c *Credentials) Clone() credentials.TransportCredentials { return &Credentials{c.meter, c.inner} }

// OverrideServerName implements [credentials.TransportCredentials].
func (c *Credentials) OverrideServerName(string) error { return nil }
