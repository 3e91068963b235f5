package listeners

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/server/internal/base/secure"
)

// TLS has the certificates of a server. A nil keeper means that there are none.
type TLS struct {
	Own, Peer *certs.Keeper
	Members   bool // clients need a certificate, unless they can show in another way who they are
	Plain     bool // connections without TLS are accepted too
	Logger    *slog.Logger

	plainFrom *func(net.Conn) bool // a pointer keeps the type comparable
}

// PlainFrom returns a copy for which Clients, Operators, Programs and Frugal also accept the connections without TLS that chosen reports.
func (t *TLS) PlainFrom(chosen func(net.Conn) bool) *TLS {
	lenient := *t
	lenient.plainFrom = &chosen
	return &lenient
}

func (t *TLS) withExceptions(l *secure.Listener) net.Listener {
	if t.plainFrom == nil {
		return l
	}
	return l.PlainFrom(*t.plainFrom)
}

// Clients returns the credentials of the gRPC server. They are nil if it has none. secured reports
// whether the realm has a section security: then clients may log in instead of having a certificate.
func (t *TLS) Clients(secured func() bool) credentials.TransportCredentials {
	if t.Own == nil {
		return nil
	}
	config := t.Own.Server(false)
	if t.Members {
		config = t.Own.Clients(func() bool { return !secured() })
	}
	strict := secure.NewCredentials(config, t.Plain, t.Logger)
	if t.plainFrom == nil {
		return strict
	}
	return strict.PlainFrom(*t.plainFrom)
}

// Operators returns the operators' listener. It asks for a certificate, but the handshake does not
// check it: a probe needs none, and inproc.Host.Identify checks the certificate of other requests.
func (t *TLS) Operators(l net.Listener) net.Listener {
	if t.Own == nil {
		return l
	}
	return t.withExceptions(secure.Listen(l, t.web(), t.Plain))
}

// Programs is Operators for the listener of the data API, which also offers HTTP/2.
func (t *TLS) Programs(l net.Listener) net.Listener {
	if t.Own == nil {
		return l
	}
	config := t.web()
	config.NextProtos = []string{"h2", "http/1.1"}
	secured := secure.ListenFrugally(l, config, t.Plain)
	secured.Refusal = fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(needsTLS), needsTLS)
	return t.withExceptions(secured)
}

// Frugal is Operators for the listener of a foreign protocol, with thousands of connections. It also accepts TLS 1.2,
// because RabbitMQ's client for Java offers nothing later by default. It takes only ciphers that are as strong as those of TLS 1.3.
func (t *TLS) Frugal(l net.Listener) net.Listener {
	if t.Own == nil {
		return l
	}
	config := t.web()
	config.MinVersion, config.CipherSuites = tls.VersionTLS12, []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
		tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
	return t.withExceptions(secure.ListenFrugally(l, config, t.Plain))
}

// needsTLS is the data API's answer to a request without TLS. After a mere reset, the caller could not know that nothing was done.
const needsTLS = `{"error":{"reason":"TLS","message":"this port requires TLS; use an address with https://","outcome":"not_done","retryable":false}}` + "\n"

func (t *TLS) web() *tls.Config {
	config := t.Own.Server(false)
	if t.Members {
		config.ClientAuth = tls.RequestClientCert
	}
	return config
}

// Verify returns an error if the certificate of a client is not valid now, or is of another authority.
func (t *TLS) Verify(state tls.ConnectionState) error {
	if !t.Members {
		return errors.New("the server has no --tls-ca")
	}
	return t.Own.Server(true).VerifyConnection(state)
}

// Peers returns the listener for other servers.
func (t *TLS) Peers(l net.Listener) net.Listener {
	if t.Peer == nil {
		return l
	}
	return secure.Listen(l, t.Peer.Peers(), t.Plain)
}

// Dialer returns the function that connects to other servers; nil is plain TCP.
func (t *TLS) Dialer(dial secure.Dial) func(ctx context.Context, address string) (net.Conn, error) {
	if t.Peer == nil {
		return dial
	}
	return secure.Dialer(dial, t.Peer.Member(), t.Plain)
}

// OneAuthority reports whether an authority of the servers also vouches for clients.
func (t *TLS) OneAuthority() bool {
	return t.Own != nil && t.Peer != nil && t.Peer.Trusts(t.Own)
}

// renewBefore is how long before its end a certificate should be renewed.
const renewBefore = 30 * 24 * time.Hour

// Expiring returns what is wrong with the server's certificates, and what soon will be.
func (t *TLS) Expiring(now time.Time) (expired, soon []string) {
	for _, k := range []*certs.Keeper{t.Own, t.Peer} {
		if k == nil {
			continue
		}
		switch file, end := k.Ends(); {
		case !now.Before(end):
			expired = append(expired, fmt.Sprintf("a certificate in %s expired at %s, so clients or servers cannot connect; issue a new one", file, end.UTC().Format(time.RFC3339)))
		case !now.Before(end.Add(-renewBefore)):
			soon = append(soon, fmt.Sprintf("a certificate in %s expires at %s; issue a new one before", file, end.UTC().Format(time.RFC3339)))
		}
	}
	return expired, soon
}
