package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/server/secure"
)

// A server has two certificates: one for clients and operators, and one for other servers.
// The second one should have an authority of its own, so that no client can pass for a server.

// validateTLS makes the paths of the certificates absolute, and returns what is wrong.
func (c *Config) validateTLS(source func(key string) string) (errs []error) {
	for _, f := range []struct {
		key  string
		path *string
	}{
		{"tls_cert", &c.TLSCert}, {"tls_key", &c.TLSKey}, {"tls_ca", &c.TLSCA},
		{"peer_tls_cert", &c.PeerTLSCert}, {"peer_tls_key", &c.PeerTLSKey}, {"peer_tls_ca", &c.PeerTLSCA},
		{"issuer_ca", &c.IssuerCA},
	} {
		if *f.path == "" {
			continue
		}
		abs, err := filepath.Abs(*f.path)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source(f.key), err))
			continue
		}
		*f.path = abs
	}
	if (c.TLSCert == "") != (c.TLSKey == "") || c.TLSCA != "" && c.TLSCert == "" {
		errs = append(errs, fmt.Errorf("%s: the server needs its certificate and its key; give --tls-cert and --tls-key", source("tls_cert")))
	}
	if given := c.peerFiles(); given.Given() && (given.Cert == "" || given.Key == "" || given.CA == "") {
		errs = append(errs, fmt.Errorf("%s: servers check each other; give --peer-tls-cert, --peer-tls-key and --peer-tls-ca", source("peer_tls_cert")))
	}
	if _, err := parseIssuerTokens(c.IssuerTokens); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", source("issuer_tokens"), err))
	}
	return errs
}

func (c *Config) peerFiles() certs.Files {
	return certs.Files{Cert: c.PeerTLSCert, Key: c.PeerTLSKey, CA: c.PeerTLSCA}
}

// serverTLS has the certificates of a server. A nil keeper means that there are none.
type serverTLS struct {
	own, peer *certs.Keeper
	members   bool // clients need a certificate, unless they can show in another way who they are
	plain     bool // connections without TLS are accepted too
	logger    *slog.Logger
}

// openTLS reads the certificates.
func (c *Config) openTLS(logger *slog.Logger) (t serverTLS, err error) {
	t.plain, t.members, t.logger = c.Insecure, c.TLSCA != "", logger
	if c.TLSCert != "" {
		if t.own, err = certs.Keep(certs.Files{Cert: c.TLSCert, Key: c.TLSKey, CA: c.TLSCA}, logger); err != nil {
			return t, fmt.Errorf("tls: %w", err)
		}
	}
	if c.PeerTLSCert == "" {
		return t, nil
	}
	if t.peer, err = certs.Keep(c.peerFiles(), logger); err != nil {
		return t, fmt.Errorf("peer-tls: %w", err)
	}
	if name := t.peer.Name(); name != c.Name {
		return t, fmt.Errorf("peer-tls-cert: %s has the common name %q, and this server is %s; issue a certificate for that name", c.PeerTLSCert, name, c.Name)
	}
	return t, nil
}

// clients returns the credentials of the gRPC server. They are nil if it has none. secured reports
// whether the realm has a section security: then clients may log in instead of having a certificate.
func (t *serverTLS) clients(secured func() bool) credentials.TransportCredentials {
	if t.own == nil {
		return nil
	}
	config := t.own.Server(false)
	if t.members {
		config = t.own.Clients(func() bool { return !secured() })
	}
	return secure.NewCredentials(config, t.plain, t.logger)
}

// operators returns the operators' listener. It asks for a certificate, but the handshake does not
// check it: a probe needs none, and Gateway.Identify checks the certificate of other requests.
func (t *serverTLS) operators(l net.Listener) net.Listener {
	if t.own == nil {
		return l
	}
	config := t.own.Server(false)
	if t.members {
		config.ClientAuth = tls.RequestClientCert
	}
	return secure.Listen(l, config, t.plain)
}

// verify returns an error if the certificate of a client is not valid now, or is of another authority.
func (t *serverTLS) verify(state tls.ConnectionState) error {
	if !t.members {
		return errors.New("the server has no --tls-ca")
	}
	return t.own.Server(true).VerifyConnection(state)
}

// peers returns the listener for other servers.
func (t *serverTLS) peers(l net.Listener) net.Listener {
	if t.peer == nil {
		return l
	}
	return secure.Listen(l, t.peer.Peers(), t.plain)
}

// dialer returns the function that connects to other servers; nil is plain TCP.
func (t *serverTLS) dialer(dial secure.Dial) func(ctx context.Context, address string) (net.Conn, error) {
	if t.peer == nil {
		return dial
	}
	return secure.Dialer(dial, t.peer.Member(), t.plain)
}

// oneAuthority reports whether an authority of the servers also vouches for clients.
func (t *serverTLS) oneAuthority() bool {
	return t.own != nil && t.peer != nil && t.peer.Trusts(t.own)
}

// renewBefore is how long before its end a certificate should be renewed.
const renewBefore = 30 * 24 * time.Hour

// expiring returns what is wrong with the server's certificates, and what soon will be.
func (t *serverTLS) expiring(now time.Time) (expired, soon []string) {
	for _, k := range []*certs.Keeper{t.own, t.peer} {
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

// watchCertificates logs once a day what is wrong with the certificates.
func (s *Server) watchCertificates(ctx context.Context) {
	for {
		if s.tls.oneAuthority() {
			s.logger.Warn("the authority of the servers also vouches for clients, so only its name and usage tell the certificate of a server from that of a client; "+
				"give --peer-tls-ca an authority of its own", "ca", s.config.PeerTLSCA)
		}
		expired, soon := s.tls.expiring(time.Now())
		for _, text := range expired {
			s.logger.Error("this server needs a new certificate", "err", text)
		}
		for _, text := range soon {
			s.logger.Warn("this server soon needs a new certificate", "err", text)
		}
		if !pause(ctx, 24*time.Hour) {
			return
		}
	}
}
