package access

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/usertext"
)

// IssuerFiles are what a server needs to ask issuers that are not public. They come from the
// configuration of the server, never from the realm definition. Otherwise a user who may change the
// definition could make servers send any of their files to any address.
type IssuerFiles struct {
	// CA has authorities that may sign the certificates of issuers, besides those of the system.
	CA string
	// Tokens are files with bearer tokens. Each token goes only to the exact address that is its key.
	Tokens map[string]string
}

// client returns the client that asks issuers.
func (f IssuerFiles) client() *http.Client {
	return &http.Client{
		Timeout: keysPatience, Transport: f,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > 3 {
				return errors.New("it redirects too often")
			}
			return trusted(r.URL)
		},
	}
}

// RoundTrip implements [http.RoundTripper]. Servers ask issuers rarely. So it reads the files for each
// request, and keeps no connection open.
func (f IssuerFiles) RoundTrip(r *http.Request) (*http.Response, error) {
	roots, err := f.roots()
	if err != nil {
		return nil, fmt.Errorf("--issuer-ca: %w", err)
	}
	if file, ok := f.Tokens[r.URL.String()]; ok {
		token, err := readFile(file)
		if err == nil {
			token, err = usertext.Decode(token)
		}
		if err != nil {
			return nil, fmt.Errorf("--issuer-tokens: %w", err)
		}
		r = r.Clone(r.Context()) // a redirect does not get the header
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: keysPatience}).DialContext,
		TLSClientConfig: &tls.Config{RootCAs: roots}, TLSHandshakeTimeout: keysPatience,
		DisableKeepAlives: true, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: 64 << 10,
	}
	return transport.RoundTrip(r)
}

// roots returns the authorities of issuers; nil stands for those of the system.
func (f IssuerFiles) roots() (*x509.CertPool, error) {
	if f.CA == "" {
		return nil, nil
	}
	text, err := readFile(f.CA)
	if err == nil {
		text, err = io.ReadAll(usertext.NewReader(bytes.NewReader(text))) // certs.Parse recognizes DER
	}
	if err != nil {
		return nil, err
	}
	list, err := certs.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.CA, err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil { // the machine has none
		roots = x509.NewCertPool()
	}
	for _, c := range list {
		roots.AddCert(c)
	}
	return roots, nil
}

// readFile reads a file of at most maxKeys bytes. It refuses pipes and devices, which could make it
// wait for ever.
func readFile(name string) ([]byte, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	return readAll(name, f)
}

// readAll reads at most maxKeys bytes.
func readAll(name string, in io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxKeys+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case len(text) > maxKeys:
		return nil, fmt.Errorf("%s has more than %d bytes", name, maxKeys)
	}
	return text, nil
}

// trusted refuses addresses whose answer someone on the way could replace.
func trusted(u *url.URL) error {
	ip, err := netip.ParseAddr(u.Hostname())
	if u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || err == nil && ip.IsLoopback()) {
		return nil
	}
	return fmt.Errorf("%s does not begin with https://, so others could replace the keys", u.Redacted())
}
