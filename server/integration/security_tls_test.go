//go:build integration

package integration

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"github.com/perdure/perdure/internal/testnet"
)

// withCertificates returns the configuration of a server with an authority for each kind of caller.
func withCertificates(t *testing.T, clients, peers *authority) server.Config {
	t.Helper()
	dir, c := t.TempDir(), single(t)
	file := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	own, peer := clients.issue("s1", time.Now().Add(-time.Hour)), peers.issue("s1", time.Now().Add(-time.Hour))
	c.TLSCert, c.TLSKey, c.TLSCA = file("crt", own.Cert), file("key", own.Key), file("ca", clients.text)
	c.PeerTLSCert, c.PeerTLSKey, c.PeerTLSCA = file("peer-crt", peer.Cert), file("peer-key", peer.Key), file("peer-ca", peers.text)
	return c
}

// tlsAlert connects, and returns the alert with which the server refuses the handshake, or "". In TLS 1.3
// a client learns only from its first read that the server refuses its certificate.
func tlsAlert(t *testing.T, address string, config *tls.Config) string {
	t.Helper()
	raw, err := clientHost(t).Dial(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if err := raw.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	config.ServerName, config.NextProtos = "127.0.0.1", []string{"h2", "http/1.1"}
	conn := tls.Client(raw, config)
	if err = conn.Handshake(); err == nil {
		_ = conn.CloseWrite() // so that a server that waits for a request ends the connection
		_, err = conn.Read(make([]byte, 1))
	}
	if remote, ok := errors.AsType[*net.OpError](err); ok && remote.Op == "remote error" {
		return remote.Err.Error()
	}
	return ""
}

// With certificates, each listener speaks only TLS 1.3. Those for servers and clients accept only
// the certificates of their own authority.
func TestListenersAcceptOnlyTheirAuthority(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testListenersAcceptOnlyTheirAuthority)
}

func testListenersAcceptOnlyTheirAuthority(t *testing.T) {
	clients, peers, others := newAuthority(t), newAuthority(t), newAuthority(t)
	n := open(t, withCertificates(t, clients, peers))
	n.until("the realm is formed", func() bool { return n.Realm.Forming() == nil })
	since := time.Now().Add(-time.Hour)
	for address, own := range map[string]*authority{n.ClientAddr(): clients, n.PeerAddr(): peers, n.OpsAddr(): clients} {
		if alert := tlsAlert(t, address, own.client(own.issue("s1", since))); alert != "" {
			t.Errorf("%s refuses its own authority: %s", address, alert)
		}
		old := own.client(own.issue("s1", since))
		old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
		if alert := tlsAlert(t, address, old); !strings.Contains(alert, "protocol version") {
			t.Errorf("%s answers TLS 1.2 with %q", address, alert)
		}
		if address == n.OpsAddr() {
			continue // probes need no certificate, and the HTTP API checks that of each request
		}
		if tlsAlert(t, address, own.client()) == "" {
			t.Errorf("%s accepts a caller without a certificate", address)
		}
		for _, a := range []*authority{clients, peers, others} {
			if a != own && tlsAlert(t, address, own.client(a.issue("s1", since))) == "" {
				t.Errorf("%s accepts a certificate of another authority", address)
			}
		}
	}
}
