package route

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/records"
	"github.com/perdure/perdure/internal/socket"
)

// credentials returns what gRPC needs for connections with TLS, or without. Unless shown is nil, each
// connection calls it with the expiry of its certificate.
func (c *Config) credentials(shown func(expires time.Time)) credentials.TransportCredentials {
	if c.TLS == nil {
		return plain{insecure.NewCredentials()}
	}
	return &batched{credentials.NewTLS(c.TLS), c, shown}
}

// readingAhead returns a connection for small reads.
func readingAhead(c net.Conn) net.Conn {
	if _, does := c.(*lean.Socket); does {
		return c
	}
	return socket.New(c)
}

// plain makes connections without TLS.
type plain struct {
	credentials.TransportCredentials
}

// ClientHandshake implements [credentials.TransportCredentials].
func (p plain) ClientHandshake(ctx context.Context, authority string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return p.TransportCredentials.ClientHandshake(ctx, authority, readingAhead(c))
}

// Clone implements [credentials.TransportCredentials].
func (p plain) Clone() credentials.TransportCredentials { return p }

// batched sends the records of a batch together.
type batched struct {
	credentials.TransportCredentials
	cfg   *Config
	shown func(expires time.Time) // may be nil
}

// ClientHandshake implements [credentials.TransportCredentials].
func (b *batched) ClientHandshake(ctx context.Context, authority string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := b.cfg.TLS
	if b.cfg.TLSSource != nil {
		var err error
		if config, err = b.cfg.TLSSource(); err != nil {
			return nil, nil, err
		}
	}
	if b.shown != nil {
		config = reporting(config, b.shown)
	}
	raw := records.NewRaw(readingAhead(c), 0)
	secured, info, err := credentials.NewTLS(config).ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return records.NewConn(secured, raw), info, nil
}

// Clone implements [credentials.TransportCredentials].
func (b *batched) Clone() credentials.TransportCredentials {
	return &batched{b.TransportCredentials.Clone(), b.cfg, b.shown}
}

const (

	// explainAfter is how long a client waits for servers before it looks for a reason.
	explainAfter = 500 * time.Millisecond
	// explainTimeout bounds the search for the reason.
	explainTimeout = time.Second
)

// explainTLS looks for servers that accept connections, but use TLS differently than this
// client. gRPC does not say so. It returns the first reason, and whether there is one for each
// server.
func (r *Router) explainTLS(parent context.Context) (why error, all bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), explainTimeout)
	defer cancel()
	reasons := make([]error, len(r.Servers))
	var wg sync.WaitGroup
	for i, address := range r.Servers {
		wg.Go(func() {
			if conn, err := r.dial(ctx, address); err == nil {
				if err := differs(ctx, conn, address, r.Config.TLS); err != nil {
					reasons[i] = fmt.Errorf("%s %w", address, err)
				}
				_ = conn.Close() // it only served to find the reason
			}
		})
	}
	wg.Wait()
	for _, err := range reasons {
		if why == nil {
			why = err
		}
	}
	return why, !slices.Contains(reasons, nil)
}

// emptyGreeting is the preface of HTTP/2, and a frame without settings.
const emptyGreeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// differs tries TLS on a connection, and returns why the server cannot be used.
func differs(ctx context.Context, conn net.Conn, address string, own *tls.Config) error {
	config := &tls.Config{InsecureSkipVerify: true} // no call is sent over it
	if own != nil {
		config = own.Clone()
	}
	config.NextProtos = []string{"h2"}
	if host, _, err := net.SplitHostPort(address); err == nil && config.ServerName == "" {
		config.ServerName = host
	}
	secured := tls.Client(conn, config)
	err := secured.HandshakeContext(ctx)
	var alert tls.AlertError
	refused := errors.As(err, &alert) // by a server that uses TLS
	var plain tls.RecordHeaderError
	switch {
	case own == nil && (err == nil || refused):
		return errors.New("uses TLS, and this client does not: give the CA of its certificate, with client.WithTLS or --tls-ca")
	case own == nil, ctx.Err() != nil:
		return nil
	case errors.As(err, &plain):
		return errors.New("does not use TLS, and this client does")
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("cannot be used with TLS: %w; give the CA of its certificate, with client.WithTLS or --tls-ca", err)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("cannot be used with TLS: %w; it has closed the connection. If it is a load balancer, "+
			"check that its servers are ready, and that their trusted_proxies has its address", err)
	case err != nil:
		return fmt.Errorf("cannot be used with TLS: %w", err)
	}
	// The server checks the certificate of the client only after the client's handshake.
	deadline, _ := ctx.Deadline()
	_ = secured.SetReadDeadline(deadline)       // the connection is open
	_, _ = secured.Write([]byte(emptyGreeting)) // a server that accepts the client answers it at once; Read reports a failure
	if _, err = secured.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		if strings.Contains(err.Error(), "certificate required") { // package tls does not export the alert
			return fmt.Errorf("needs a client certificate, and this client has none for it: %w; "+
				"a server with --tls-ca accepts other logins only when its realm has permissions", err)
		}
		return fmt.Errorf("does not accept the certificate of this client: %w", err)
	}
	return nil
}
