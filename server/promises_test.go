package server

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/certs"
)

// The tests of this file check promises of SECURITY.md.

// No listener is open to other machines without its own certificate, unless the operator says so.
func TestEachListenerNeedsTLSBeyondLoopback(t *testing.T) {
	t.Parallel()
	clients := []string{"--tls-cert", "c", "--tls-key", "k"}
	peers := []string{"--peer-tls-cert", "c", "--peer-tls-key", "k", "--peer-tls-ca", "a"}
	for flag, certificate := range map[string]struct{ own, other []string }{
		"--listen-client": {clients, peers}, "--listen-ops": {clients, peers}, "--listen-peer": {peers, clients},
	} {
		// The test only reads the configuration. Nothing listens on these addresses.
		for _, address := range []string{":7400", "0.0.0.0:7400", "[::]:7400", "192.0.2.1:7400", "localhost.example:7400"} {
			refused := func(more ...string) bool {
				_, err := load(t, "", nil, append(append([]string{flag, address}, enough...), more...)...)
				return err != nil && strings.Contains(err.Error(), "reachable from other machines")
			}
			if !refused() || !refused(certificate.other...) || refused(certificate.own...) || refused("--insecure") {
				t.Errorf("%s %s is refused alone: %v, with the other certificate: %v, with its own: %v, with --insecure: %v",
					flag, address, refused(), refused(certificate.other...), refused(certificate.own...), refused("--insecure"))
			}
		}
	}
	c, err := load(t, "", nil, enough...)
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{c.ListenClient, c.ListenPeer, c.ListenOps} {
		if host, _, err := net.SplitHostPort(address); err != nil || !net.ParseIP(host).IsLoopback() {
			t.Errorf("a server listens on %s by default", address)
		}
	}
}

// Whichever file of a certificate has a private key by mistake, whole or damaged, no part of the key
// is in the error or the log.
func TestPrivateKeysStayOutOfErrors(t *testing.T) {
	t.Parallel()
	authority, root, err := certs.NewAuthority("test", time.Now().Add(-time.Hour), 48*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	own, err := authority.Issue(certs.Subject{Name: "s1", Hosts: []string{"127.0.0.1"}}, time.Now().Add(-time.Hour), 24*time.Hour)
	other, err2 := authority.Issue(certs.Subject{Name: "s1"}, time.Now(), time.Hour)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	key := string(other.Key)
	lines := strings.Split(strings.TrimSpace(key), "\n")
	for _, text := range []string{key, key[:len(key)-40], strings.Join(lines[1:], "\n"), strings.ReplaceAll(key, "\n", " "), strings.ReplaceAll(key, "PRIVATE KEY", "CERTIFICATE")} {
		for i := range 6 {
			c, dir := Config{Name: "s1"}, t.TempDir()
			paths := []*string{&c.TLSCert, &c.TLSKey, &c.TLSCA, &c.PeerTLSCert, &c.PeerTLSKey, &c.PeerTLSCA}
			contents := [][]byte{own.Cert, own.Key, root.Cert, own.Cert, own.Key, root.Cert}
			write := func(at int, content []byte) {
				*paths[at] = filepath.Join(dir, fmt.Sprint("file-", at))
				if err := os.WriteFile(*paths[at], content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for at, content := range contents {
				write(at, content)
			}
			if _, err := c.openTLS(slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
			write(i, []byte(text))
			path := *paths[i]
			var told strings.Builder
			_, err := c.openTLS(slog.New(slog.NewTextHandler(&told, &slog.HandlerOptions{Level: slog.LevelDebug})))
			if err == nil {
				t.Fatalf("%s is accepted with a wrong key in it", filepath.Base(path))
			}
			_, _ = io.WriteString(&told, err.Error()) // it cannot fail
			for _, line := range lines[1 : len(lines)-1] {
				if strings.Contains(told.String(), line[:min(len(line), 16)]) {
					t.Errorf("a key in %s comes out: %s", filepath.Base(path), &told)
				}
			}
		}
	}
}
