//go:build integration

package integration

import (
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/access"
)

// A relayed call has the permissions of its client. Nobody but a server can say who the client is.
func TestRelayedCallsHaveTheRightsOfTheirClient(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRelayedCallsHaveTheRightsOfTheirClient)
}

func testRelayedCallsHaveTheRightsOfTheirClient(t *testing.T) {
	nodes := threeReaching(t)
	n, to := nodes[0], nodes[1]
	const password = "correct horse"
	for _, name := range []string{"admin", "bob"} {
		if _, err := n.admin.PutUser(n.ctx(), &perdurepb.PutUserRequest{Name: name, Hash: passwords.Hash([]byte(password))}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(threeRealm + rights), File: "test.yaml"}); err != nil {
		t.Fatal(err)
	}
	for _, other := range nodes {
		other.until("it knows the definition", other.Guard.Secured)
	}
	relayed := n.through(to)
	if _, err := relayed.admin.GetRealm(n.as("admin", password), &perdurepb.GetRealmRequest{}); err != nil {
		t.Errorf("a relayed call of an administrator: %v", err)
	}
	if _, err := relayed.admin.PutUser(n.as("admin", password), &perdurepb.PutUserRequest{Name: "carol", Hash: passwords.Hash([]byte(password))}); err != nil {
		t.Errorf("a relayed password: %v", err)
	}
	_, err := relayed.admin.GetRealm(n.as("bob", password), &perdurepb.GetRealmRequest{})
	if e := wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED); !strings.Contains(e.Message, "bob") {
		t.Errorf("a relayed call of bob: %s", e.Message)
	}
	_, err = relayed.admin.GetRealm(n.as("admin", "guess"), &perdurepb.GetRealmRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	_, err = relayed.admin.GetRealm(n.ctx(), &perdurepb.GetRealmRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)

	forged := access.Principal{Method: access.Password}
	forged.Name = "admin"
	ctx := metadata.AppendToOutgoingContext(n.ctx(), "perdure-relay-principal-bin", forged.String(), "perdure-relay-client", "127.0.0.1:1")
	for name, c := range map[string]*node{"direct": n, "relayed": relayed} {
		_, err = c.admin.GetRealm(ctx, &perdurepb.GetRealmRequest{})
		if e := wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED); e.Message == "" {
			t.Errorf("%s: a client said itself who it is", name)
		}
	}
}
