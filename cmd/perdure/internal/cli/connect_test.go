package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/internal/certs"
)

// A command that runs for long shows the certificate that its files have when it connects again.
func TestCommandReadsItsCertificateAgain(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	authority, own, err := certs.NewAuthority("ours", time.Now(), 24*time.Hour)
	check(err)
	dir := t.TempDir()
	issue := func(name string) {
		pair, err := authority.Issue(certs.Subject{Name: name}, time.Now(), time.Hour)
		check(errors.Join(err, os.WriteFile(filepath.Join(dir, "client.crt"), pair.Cert, 0o600), os.WriteFile(filepath.Join(dir, "client.key"), pair.Key, 0o600)))
	}
	check(os.WriteFile(filepath.Join(dir, "ca.crt"), own.Cert, 0o600))
	issue("first")

	pair, err := authority.Issue(certs.Subject{Name: "s1", Hosts: []string{"127.0.0.1"}}, time.Now(), time.Hour)
	check(err)
	server, err := tls.X509KeyPair(pair.Cert, pair.Key)
	check(err)
	var shown atomic.Value
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		shown.Store(r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	s.TLS, s.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{server}, ClientAuth: tls.RequireAnyClientCert}, true
	s.StartTLS()
	defer s.Close()

	c, err := (&Connection{Addresses: s.Listener.Addr().String(), Timeout: time.Minute, tlsDir: dir, brief: true}).Open(t.Context(), "sub")
	check(err)
	defer CloseClient(c)
	issue("second")
	for end := time.Now().Add(time.Minute); shown.Load() != "second"; {
		if time.Now().After(end) {
			t.Fatalf("the command still shows the certificate %q", shown.Load())
		}
		s.CloseClientConnections()
		call, cancel := context.WithTimeout(t.Context(), time.Second)
		_, _ = c.Admin().Status(call) // this server has no answer
		<-call.Done()
		cancel()
	}
}

func TestPatience(t *testing.T) {
	for _, c := range []struct {
		timeout  string
		variable bool
		want     time.Duration
	}{{"", false, time.Minute}, {"3s", false, 3 * time.Second}, {"3s", true, time.Minute}, {"1h", true, time.Hour}} {
		cmd := &cobra.Command{}
		conn := ConnectionFlags(cmd)
		if c.timeout != "" {
			if err := cmd.Flags().Set("timeout", c.timeout); err != nil {
				t.Fatal(err)
			}
		}
		if c.variable {
			cmd.Flags().Lookup("timeout").Annotations = map[string][]string{FromVariable: {"PERDURE_TIMEOUT"}}
		}
		if got := conn.Patience(time.Minute); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
