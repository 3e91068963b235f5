package integration

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/certs"
)

// authority signs the certificates of a test.
type authority struct {
	t    *testing.T
	by   *certs.Authority
	text []byte
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	by, pair, err := certs.NewAuthority("test", time.Now().Add(-48*time.Hour), 96*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{t, by, pair.Cert}
}

// issue returns a certificate that begins to be valid at a time, for a day.
func (a *authority) issue(name string, from time.Time) certs.Pair {
	a.t.Helper()
	pair, err := a.by.Issue(certs.Subject{Name: name, Hosts: []string{"127.0.0.1"}}, from, 24*time.Hour)
	if err != nil {
		a.t.Fatal(err)
	}
	return pair
}

// client returns the TLS configuration of a client that trusts a.
func (a *authority) client(own ...certs.Pair) *tls.Config {
	a.t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	c.RootCAs.AppendCertsFromPEM(a.text)
	for _, p := range own {
		pair, err := tls.X509KeyPair(p.Cert, p.Key)
		if err != nil {
			a.t.Fatal(err)
		}
		// Without this function, Go does not send a certificate that the server does not ask for.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return c
}
