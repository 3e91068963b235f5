//go:build integration

package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/testtier"
)

// pki has the authorities of a realm, and writes certificates for its servers.
type pki struct {
	t             *testing.T
	dir           string
	clients, peer *certs.Authority
}

func newPKI(t *testing.T) *pki {
	k := &pki{t: t, dir: t.TempDir()}
	k.renew()
	return k
}

func (k *pki) path(name string) string { return filepath.Join(k.dir, name) }

func (k *pki) write(name string, text []byte) {
	k.t.Helper()
	if err := os.WriteFile(k.path(name), text, 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// renew creates new authorities. The files of the authorities also have the previous ones, so
// that old and new certificates are valid.
func (k *pki) renew() {
	k.t.Helper()
	for name, a := range map[string]**certs.Authority{"ca.crt": &k.clients, "peer-ca.crt": &k.peer} {
		made, pair, err := certs.NewAuthority(name, time.Now(), 24*time.Hour)
		if err != nil {
			k.t.Fatal(err)
		}
		before, _ := os.ReadFile(k.path(name)) // there is none at first
		*a = made
		k.write(name, slices.Concat(pair.Cert, before))
	}
}

// issue writes new certificates for a server.
func (k *pki) issue(n *harness.Node) {
	k.t.Helper()
	for suffix, a := range map[string]*certs.Authority{"": k.clients, ".peer": k.peer} {
		pair, err := a.Issue(certs.Subject{Name: n.Name, Hosts: []string{hostOf(n.Client), hostOf(n.Ops)}}, time.Now(), time.Hour)
		if err != nil {
			k.t.Fatal(err)
		}
		k.write(n.Name+suffix+".key", pair.Key)
		k.write(n.Name+suffix+".crt", pair.Cert)
	}
}

func hostOf(address string) string { return address[:strings.LastIndexByte(address, ':')] }

// flags returns the flags with which a server uses its certificates.
func (k *pki) flags(n *harness.Node) []string {
	return []string{
		"--tls-cert", k.path(n.Name + ".crt"), "--tls-key", k.path(n.Name + ".key"),
		"--peer-tls-cert", k.path(n.Name + ".peer.crt"), "--peer-tls-key", k.path(n.Name + ".peer.key"), "--peer-tls-ca", k.path("peer-ca.crt"),
	}
}

func (k *pki) config() *tls.Config {
	k.t.Helper()
	c, err := certs.Files{CA: k.path("ca.crt")}.Client()
	if err != nil {
		k.t.Fatal(err)
	}
	return c
}

// ready waits until a server that requires TLS is ready.
func (k *pki) ready(n *harness.Node) {
	k.t.Helper()
	transport := &http.Transport{TLSClientConfig: k.config()}
	defer transport.CloseIdleConnections()
	harness.Await(k.t, time.Minute, n.Name+" to be ready", func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.Ops+"/readyz", nil)
		if err != nil {
			return err
		}
		r, err := (&http.Client{Transport: transport}).Do(req)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(r.Body)
		if err = errors.Join(err, r.Body.Close()); err == nil && r.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s", text)
		}
		return err
	})
}

// TestClusterChangesToTLS changes a cluster to TLS while clients work: first the servers accept
// connections with and without TLS, then the clients use TLS, then the servers require it.
// After that it replaces all certificates and their authorities. No message may be lost, and
// publishers see no error.
func TestClusterChangesToTLS(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "sync"}))
	k := newPKI(t)
	h := harness.NewHistory(t)
	old := h.Publish(f.Client(), "main", harness.Load{Rate: 1000, Size: 100})
	for _, n := range f.Nodes {
		k.issue(n)
		n.Stop()
		n.StartWith(append(k.flags(n), "--insecure")...)
		n.Ready()
		h.AwaitProgress(30 * time.Second)
	}
	if err := old.Stop(within(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	k.renew() // clients accept the old and the new authority from now on
	secured := f.Client(client.WithTLS(k.config()))
	h.Subscribe(secured, "main")
	h.Subscribe(secured, "main", client.SubscriberName(harness.Worker))
	p := h.Publish(secured, "main", harness.Load{Rate: 1000, Size: 100})
	h.AwaitProgress(30 * time.Second)
	for _, n := range f.Nodes {
		n.Stop()
		n.StartWith(k.flags(n)...)
		k.ready(n)
	}
	h.AwaitProgress(30 * time.Second)
	if _, err := client.Connect(within(t, 30*time.Second), f.Connect()); !errors.Is(err, client.ErrTLS) {
		t.Errorf("a client without TLS gets %v", err)
	}

	for _, n := range f.Nodes {
		k.issue(n)
	}
	onlyNew := &tls.Config{RootCAs: x509.NewCertPool()}
	newest, err := os.ReadFile(k.path("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	list, err := certs.Parse(newest)
	if err != nil {
		t.Fatal(err)
	}
	onlyNew.RootCAs.AddCert(list[0])
	for _, n := range f.Nodes {
		harness.Await(t, 30*time.Second, n.Name+" to use its new certificate", func(ctx context.Context) error {
			c, err := (&tls.Dialer{Config: onlyNew}).DialContext(ctx, "tcp", n.Client)
			if err == nil {
				err = c.Close()
			}
			return err
		})
	}
	for _, n := range f.Nodes { // so that all connections are made anew
		n.Kill()
		n.StartWith(k.flags(n)...)
		k.ready(n)
		h.AwaitProgress(30 * time.Second)
	}
	if failed := p.Failed(); failed > 0 {
		t.Errorf("%d messages were not confirmed", failed)
	}
	h.Finish()
}
