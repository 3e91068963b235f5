package apitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/server"
)

// Authority signs the certificates of a test.
type Authority struct {
	t    *testing.T
	by   *certs.Authority
	text []byte
}

// NewAuthority returns an authority that is valid for a day.
func NewAuthority(t *testing.T) *Authority {
	t.Helper()
	by, pair, err := certs.NewAuthority("test", time.Now().Add(-time.Hour), 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{t, by, pair.Cert}
}

// Issue returns a certificate for a user or a server.
func (a *Authority) Issue(name string) certs.Pair {
	return Must(a.by.Issue(certs.Subject{Name: name, Hosts: []string{"127.0.0.1"}}, time.Now().Add(-time.Minute), time.Hour))
}

// Secure gives a server its certificate.
func (a *Authority) Secure(c *server.Config) {
	own := a.Issue(c.Name)
	c.TLSCert, c.TLSKey, c.TLSCA = fileWith(a.t, own.Cert), fileWith(a.t, own.Key), fileWith(a.t, a.text)
}

// Trusted returns the configuration of a client that trusts a, and has the given certificate.
func (a *Authority) Trusted(own ...certs.Pair) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	c.RootCAs.AppendCertsFromPEM(a.text)
	for _, p := range own {
		c.Certificates = append(c.Certificates, Must(tls.X509KeyPair(p.Cert, p.Key)))
	}
	return c
}

// NewIssuer returns the part of a security section that accepts tokens, and a function that signs them.
func NewIssuer(t *testing.T) (section string, sign func(user string, valid time.Duration) string) {
	const url = "https://login.example"
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	keys := Must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), Algorithm: "ES256"}}}))
	signer := Must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil))
	return fmt.Sprintf("  issuers: [{url: %q, audience: perdure, keys: %q}]\n", url, fileWith(t, keys)), func(user string, valid time.Duration) string {
		claims := jwt.Claims{Issuer: url, Audience: jwt.Audience{"perdure"}, Subject: user, Expiry: jwt.NewNumericDate(time.Now().Add(valid))}
		return Must(jwt.Signed(signer).Claims(claims).Serialize())
	}
}

func fileWith(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
