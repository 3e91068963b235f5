package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/records"
)

// Dial connects to another server.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// Dialer returns a function that connects with TLS. If plain is true, it connects without TLS
// to servers that do not use it yet.
func Dialer(dial Dial, config *tls.Config, plain bool) Dial {
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		}
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		raw, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		below := records.NewRaw(raw, readAhead)
		secured := tls.Client(below, config)
		err = secured.HandshakeContext(ctx)
		if err == nil {
			return records.NewConn(secured, below), nil
		}
		err = errors.Join(err, ignoreClosed(raw.Close()))
		if plain && ctx.Err() == nil && withoutTLS(err) {
			return dial(ctx, address)
		}
		return nil, err
	}
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// withoutTLS reports whether a handshake failed because the other side does not use TLS. Such
// a server closes the connection when it reads the first bytes.
func withoutTLS(err error) bool {
	var header tls.RecordHeaderError
	return errors.As(err, &header) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// Identify returns the name that the other side of a connection between servers has proven. It
// is empty if the connection has no TLS.
func Identify(c net.Conn) (string, error) {
	var secured *tls.Conn
	switch c := c.(type) {
	case *records.Conn:
		secured, _ = c.Conn.(*tls.Conn)
	case *Conn:
		var err error
		if secured, err = c.TLS(); err != nil {
			return "", err
		}
	}
	if secured == nil {
		return "", nil
	}
	name := certs.Name(secured.ConnectionState())
	if name == "" {
		return "", errors.New("its certificate has no common name, which must be the name of the server")
	}
	return name, nil
}
