//go:build integration

package integration

import (
	"crypto/tls"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
)

// A client that loses its permission is disconnected, also if nothing is delivered. Others stay.
func TestRevokedClientsAreDisconnected(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRevokedClientsAreDisconnected)
}

func testRevokedClientsAreDisconnected(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	subscribe := func(name string) perdurepb.Messages_SubscribeClient {
		stream, err := perdurepb.NewMessagesClient(n.dial(ours.client(ours.issue(name, time.Now())))).Subscribe(n.ctx())
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays", Process: uint64(len(name))}}); err != nil {
			t.Fatal(err)
		}
		if opened, err := stream.Recv(); err != nil || opened.GetOpened() == nil {
			t.Fatalf("%v, %v", opened, err)
		}
		return stream
	}
	const second = "    - {name: second, allow: [{may: [subscribe], endpoints: [flights]}]}\n"
	n.apply(secured() + second)
	revoked, stays := subscribe("subscribe"), subscribe("second")
	began := time.Now()
	n.apply(strings.Replace(secured(), "{name: subscribe,", "{name: retired,", 1) + second)
	for {
		if _, err := revoked.Recv(); err != nil {
			wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
			t.Logf("disconnected %v after the definition was sent", time.Since(began))
			break
		}
	}
	if m, err := stays.Recv(); err != nil || !m.GetHeartbeat() {
		t.Errorf("the other subscriber got %v, %v; want a heartbeat", m, err)
	}
	// Nor may the client return.
	again, err := perdurepb.NewMessagesClient(n.dial(ours.client(ours.issue("subscribe", time.Now())))).Subscribe(n.ctx())
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights"}}); err != nil {
		t.Fatal(err)
	}
	_, err = again.Recv()
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
}

// A subscriber creates a durable only with the permission for that.
func TestCreatingDurablesNeedsPermission(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCreatingDurablesNeedsPermission)
}

func testCreatingDurablesNeedsPermission(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	n.apply(secured() + "    - {name: maker, allow: [{may: [subscribe, create-durables], endpoints: [flights]}]}\n")
	for name, want := range map[string]perdurepb.Reason{"subscribe": perdurepb.Reason_REASON_PERMISSION_DENIED, "maker": 0} {
		stream, err := perdurepb.NewMessagesClient(n.dial(ours.client(ours.issue(name, time.Now())))).Subscribe(n.ctx())
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "of-" + name, Kind: perdurepb.Kind_KIND_SHARED}}); err != nil {
			t.Fatal(err)
		}
		if _, err = stream.Recv(); want == 0 && err != nil {
			t.Errorf("%s: %v", name, err)
		} else if want != 0 {
			wantReason(t, err, want)
		}
	}
}

// A client that opened a stream with its old password cannot begin to use it later.
func TestStreamOpenedWithAnOldPassword(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStreamOpenedWithAnOldPassword)
}

func testStreamOpenedWithAnOldPassword(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	set := func(password string) {
		if _, err := n.admin.PutUser(n.ctx(), &perdurepb.PutUserRequest{Name: "subscribe", Hash: passwords.Hash([]byte(password))}); err != nil {
			t.Fatal(err)
		}
	}
	set("old password")
	stream, err := perdurepb.NewMessagesClient(n.dial(ours.client())).Subscribe(n.as("subscribe", "old password"))
	if err != nil {
		t.Fatal(err)
	}
	n.until("the client has logged in", func() bool {
		return len(n.Guard.Streams()) == 1
	})
	set("new password")
	if err := stream.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays"}}); err != nil {
		t.Fatal(err)
	}
	_, err = stream.Recv()
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
}

// A connection does not outlive the certificate of its client. The client then connects again, and
// shows the one that it has by now.
func TestCertificateExpiresOnOpenConnection(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCertificateExpiresOnOpenConnection)
}

func testCertificateExpiresOnOpenConnection(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	var shown atomic.Pointer[tls.Certificate]
	show := func(valid time.Duration) {
		pair, err := ours.by.Issue(certs.Subject{Name: "read-realm"}, time.Now(), valid)
		if err != nil {
			t.Fatal(err)
		}
		own, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			t.Fatal(err)
		}
		shown.Store(&own)
	}
	config := ours.client()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return shown.Load(), nil }
	admin := perdurepb.NewAdminClient(n.dial(config))
	get := func() error {
		_, err := admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{})
		return err
	}
	show(time.Hour)
	if err := get(); err != nil {
		t.Fatal(err)
	}
	n.ahead.Store(int64(2 * time.Hour))
	if get() == nil {
		t.Fatal("the certificate has expired, and its connection still serves calls")
	}
	show(24 * time.Hour)
	n.until("the client has shown its new certificate", func() bool { return get() == nil })
}
