package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// Proxy says when a client works through a server that relays its calls to the server that
// they are for, such as the leader. See [WithProxy].
type Proxy uint8

const (
	// ProxyFallback relays calls to servers that the client cannot reach itself. It is the
	// default.
	ProxyFallback Proxy = iota
	// ProxyAlways connects to no other addresses than those given to Connect.
	ProxyAlways
	// ProxyNever connects to every server itself.
	ProxyNever
)

var proxies = [...]string{ProxyFallback: "fallback", ProxyAlways: "always", ProxyNever: "never"}

// String returns "fallback", "always" or "never".
func (p Proxy) String() string {
	if int(p) < len(proxies) {
		return proxies[p]
	}
	return fmt.Sprintf("Proxy(%d)", uint8(p))
}

// ParseProxy returns the Proxy with a name that String returns.
func ParseProxy(name string) (Proxy, error) {
	if i := slices.Index(proxies[:], name); i >= 0 {
		return Proxy(i), nil
	}
	return 0, clienterr.Refusal(ErrInvalidArgument, nil, "%q: it must be fallback, always or never", name)
}

// WithProxy sets when another server relays the calls of this client. Relayed calls have the
// same guarantees as direct ones, and cost the relaying server bandwidth and processor time.
func WithProxy(p Proxy) Option {
	return clientOption(func(c *clientConfig) {
		c.proxy = p
		c.AlwaysRelayed = p == ProxyAlways
		c.NeverRelayed = p == ProxyNever
	})
}

// WithTLSFiles is [WithTLS] with PEM files, which the client reads again for each connection. So a
// renewed certificate or authority needs no restart. Without ca, the client trusts the authorities of
// the system. Without cert and key, it has no certificate.
func WithTLSFiles(ca, cert, key string) Option {
	return WithTLSSource(func() (*tls.Config, error) {
		config := &tls.Config{MinVersion: tls.VersionTLS13}
		if cert != "" || key != "" {
			own, err := tls.LoadX509KeyPair(cert, key)
			if err != nil {
				return nil, fmt.Errorf("certificate %q with key %q: %w", cert, key, err)
			}
			config.Certificates = []tls.Certificate{own}
		}
		if ca == "" {
			return config, nil
		}
		text, err := os.ReadFile(ca)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate in PEM format", ca)
		}
		return config, nil
	})
}

// WithTLSSource is [WithTLS] with the configuration that next returns. The client calls next for each
// connection, from several goroutines. If the first call fails, Connect fails. After a later failure
// the client tries to connect again.
//
// Before its certificate expires, the client opens further connections to look for a renewed one. With
// that, its calls and streams continue without a pause.
func WithTLSSource(next func() (*tls.Config, error)) Option {
	return clientOption(func(c *clientConfig) {
		c.TLSSource = func() (*tls.Config, error) {
			config, err := next()
			if config == nil && err == nil {
				err = errors.New("the source has returned no configuration")
			}
			return config, err
		}
	})
}

// WithoutLeanTransport makes the client use grpc-go for its connections. Servers then do
// so too. Both transports send gRPC, but grpc-go needs more processor time for each message. The environment variable
// PERDURE_NO_LEAN_TRANSPORT=true has the same effect on all clients of a program.
func WithoutLeanTransport() Option {
	return clientOption(func(c *clientConfig) { c.NoLean = true })
}
