//go:build integration

package integration

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// pemFile returns a new file with a text.
func pemFile(t *testing.T, text []byte) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// With one authority for clients and servers, a server warns, and accepts only the peers that an
// operator has named and that have the certificate of a server.
func TestOneAuthorityForClientsAndServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOneAuthorityForClientsAndServers)
}

func testOneAuthorityForClientsAndServers(t *testing.T) {
	ours := newAuthority(t)
	ca := pemFile(t, ours.text)
	server := func(name, core string, own certs.Pair) *node {
		config := single(t)
		config.Name, config.Core = name, core
		config.TLSCert, config.TLSKey, config.TLSCA = pemFile(t, own.Cert), pemFile(t, own.Key), ca
		config.PeerTLSCert, config.PeerTLSKey, config.PeerTLSCA = config.TLSCert, config.TLSKey, ca
		return open(t, config)
	}
	s1 := server("s1", "s1=127.0.0.1:1", ours.issue("s1", time.Now()))
	s1.use(ours.client(ours.issue("root", time.Now())))
	s1.apply(testRealm)
	s1.until("it warns", func() bool { return strings.Contains(s1.log.String(), "also vouches for clients") })
	if !must(s1.admin.Diagnose(s1.ctx(), &perdurepb.DiagnoseRequest{})).OneAuthority {
		t.Error("the diagnosis does not say that there is one authority")
	}
	accepted := func(n *node) bool {
		_, err := n.Peers.Transport.CallAddress(n.ctx(), s1.PeerAddr(), peers.CallFeatures, nil)
		return err == nil
	}
	core := "s1=" + s1.PeerAddr()
	s2 := server("s2", core, ours.issue("s2", time.Now()))
	if accepted(s2) || s2.Realm.View() != nil {
		t.Error("the realm accepts a server that it does not name")
	}
	s1.until("it says why", func() bool { return strings.Contains(s1.log.String(), "nor the realm definition names a server") })
	s1.apply(replace(t, testRealm, "clusters:\n", "clusters:\n  - {name: other, services: [{name: other-1, server: s2}]}\n"))
	s2.until("it has joined", func() bool { return s2.Process.ServerID() != 0 && accepted(s2) })
	if impostor := server("s2", core, must(ours.by.Issue(certs.Subject{Name: "s2"}, time.Now(), time.Hour))); accepted(impostor) || impostor.Realm.View() != nil {
		t.Error("the certificate of a client passes for a server")
	}
}

// A client with a valid token waits for an issuer that fails.
//
//lint:ignore house a server reaches its issuers only through sockets
func TestIssuerIsAwayForAMoment(t *testing.T) {
	t.Parallel()
	signer, _ := newTokens(t)
	key := must(jose.JSONWebKey{Key: signer.key.Public(), KeyID: "k"}.MarshalJSON())
	var asked, back atomic.Bool
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Store(true); !back.Load() || r.Header.Get("Authorization") != "Bearer ours" {
			http.Error(w, "away", http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintf(w, `{"keys":[%s]}`, key)
	}))
	t.Cleanup(issuer.Close)
	config := single(t)
	config.IssuerCA = pemFile(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}))
	config.IssuerTokens = issuer.URL + "/keys=" + pemFile(t, []byte("ours"))
	n := open(t, config)
	n.apply(testRealm + fmt.Sprintf(`security:
  users: [{name: _app, allow: [{may: [write-realm]}, {may: [publish], endpoints: [flights]}]}]
  issuers: [{url: %q, audiences: [other, perdure], keys: %q}]
`, tokenIssuer, issuer.URL+"/keys"))
	n.until("it asks for the keys before any token comes", asked.Load)
	token := signer.sign("_app", time.Now().Add(time.Hour))
	_, err := n.admin.GetRealm(metadata.AppendToOutgoingContext(n.ctx(), "authorization", token), &perdurepb.GetRealmRequest{})
	if e := wantReason(t, err, perdurepb.Reason_REASON_ISSUER_UNAVAILABLE); !e.Retryable {
		t.Errorf("%v is not retryable", e)
	}
	var calls atomic.Int32
	c := must(n.connectTo(n.ClientAddr(), client.WithConnectTimeout(patience), client.WithCredentials(client.TokenSource(func(context.Context) (string, error) {
		back.Store(calls.Add(1) > 2)
		return strings.TrimPrefix(token, "Bearer "), nil
	}))))
	p, err := c.Publisher(n.ctx(), "flights")
	if err == nil {
		_, err = p.Publish(n.ctx(), &message.Message{})
	}
	if err := errors.Join(err, c.Close(n.ctx())); err != nil {
		t.Error(err)
	}
}

// A client shows its next certificate before the last one expires, also if it is idle. No stream ends,
// and new ones use the new certificate.
func TestCertificateIsRenewedInTime(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCertificateIsRenewedInTime)
}

func testCertificateIsRenewedInTime(t *testing.T) {
	r := startRenewals(t)
	var present atomic.Pointer[tls.Config]
	var clock atomic.Int64 // of the client, in seconds since 1970
	sessions := tls.NewLRUClientSessionCache(1)
	issue := func(valid time.Duration) time.Time {
		now := time.Now()
		config := r.ours.client()
		pair := must(r.ours.by.Issue(certs.Subject{Name: "app"}, now, valid))
		config.Certificates = []tls.Certificate{must(tls.X509KeyPair(pair.Cert, pair.Key))}
		config.ClientSessionCache = sessions
		config.Time = func() time.Time { return time.Unix(clock.Load(), 0) }
		present.Store(config)
		return config.Certificates[0].Leaf.NotAfter
	}
	first := issue(time.Hour)
	clock.Store(first.Unix() - 1)
	c := r.connect(client.WithTLSSource(func() (*tls.Config, error) { return present.Load(), nil }))
	check := r.work(c)
	seats := r.joins()
	next := issue(3 * time.Hour)
	r.until("the client has shown its next certificate", func() bool { return r.Guard.Access.Expiry(seats[0].Who).Equal(next) })
	r.until("a new stream uses it", func() bool {
		p := must(c.Publisher(r.ctx(), "flights"))
		uses := slices.ContainsFunc(r.Guard.Streams(), func(c guard.Stream) bool { return c.Who.Expires.Equal(next) })
		if err := p.Close(r.ctx()); err != nil {
			t.Fatal(err)
		}
		return uses
	})
	r.pass(2 * time.Hour)
	for _, c := range append(seats, r.Guard.Streams()...) {
		if err := c.Revoked(); err != nil {
			t.Errorf("%s: %v", c.Method, err)
		}
	}
	check()
	r.pass(2 * time.Hour)
	if slices.ContainsFunc(seats, func(c guard.Stream) bool { return c.Revoked() == nil }) {
		t.Error("a stream outlasts the renewed certificate")
	}
}
