package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"

	"google.golang.org/grpc/credentials"
)

// Credentials put TLS on the connections of a gRPC server.
type Credentials struct {
	config *tls.Config
	plain  bool
	logger *slog.Logger

	chosen *func(net.Conn) bool // a pointer keeps the type comparable
}

// NewCredentials returns the credentials of a gRPC server. If plain is true, it also accepts
// connections without TLS.
func NewCredentials(config *tls.Config, plain bool, logger *slog.Logger) *Credentials {
	config = config.Clone()
	config.NextProtos = []string{"h2"}
	return &Credentials{config: config, plain: plain, logger: logger}
}

// PlainFrom is like [Listener.PlainFrom].
func (c *Credentials) PlainFrom(chosen func(net.Conn) bool) *Credentials {
	return &Credentials{c.config, c.plain, c.logger, &chosen}
}

// ServerHandshake implements [credentials.TransportCredentials].
func (c *Credentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := &Conn{Conn: raw, config: c.config, plain: c.plain || c.chosen != nil && (*c.chosen)(raw)}
	secured, err := conn.TLS()
	switch {
	case err != nil:
		if !errors.Is(err, io.EOF) { // the client has not just closed the connection
			c.logger.Warn("a client could not connect", "address", raw.RemoteAddr().String(), "err", err)
		}
		return nil, nil, errors.Join(err, raw.Close())
	case secured == nil:
		return conn, nil, nil
	}
	return conn, credentials.TLSInfo{
		State: secured.ConnectionState(), CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}, nil
}

// ClientHandshake implements [credentials.TransportCredentials]. A server does not call it.
func (c *Credentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these are the credentials of a server")
}

// Info implements [credentials.TransportCredentials].
func (c *Credentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements [credentials.TransportCredentials].
func (c *Credentials) Clone() credentials.TransportCredentials {
	return &Credentials{c.config, c.plain, c.logger, c.chosen}
}

// OverrideServerName implements [credentials.TransportCredentials].
func (c *Credentials) OverrideServerName(string) error { return nil }
