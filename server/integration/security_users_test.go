//go:build integration

package integration

import (
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
)

// rights permit everything to the user admin.
const rights = `
security:
  users:
    - name: admin
      allow:
        - {may: [publish, subscribe, create-durables, browse], endpoints: ['*']}
        - {may: [administer], clusters: ['*']}
        - {may: [write-realm]}
`

// as returns the context of calls with a user and password.
func (n *node) as(user, password string) context.Context {
	return metadata.AppendToOutgoingContext(n.ctx(), "authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// The users come first, then the definition that needs them. A new user can log in at every server at
// once, and a removed one at none.
func TestUsersLogIn(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsersLogIn)
}

func testUsersLogIn(t *testing.T) {
	nodes := three(t)
	n := nodes[0]
	n.apply(threeRealm)
	apply := func(ctx context.Context) error {
		_, err := n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(threeRealm + rights), File: "test.yaml"})
		return err
	}
	if e := wantReason(t, apply(n.ctx()), perdurepb.Reason_REASON_REALM_INVALID); !strings.Contains(e.Problems[0].Message, "perdure user create admin") {
		t.Errorf("a definition that locks everyone out: %v", e.Problems)
	}
	const password = "correct horse"
	put := func(m *perdurepb.PutUserRequest) error {
		_, err := n.admin.PutUser(n.as("admin", password), m)
		return err
	}
	hash := passwords.Hash([]byte(password))
	if err := put(&perdurepb.PutUserRequest{Name: "admin", Hash: hash, Create: true}); err != nil {
		t.Fatal(err)
	}
	if err := apply(n.as("admin", password)); err != nil {
		t.Fatal(err)
	}
	if err := put(&perdurepb.PutUserRequest{Name: "bob", Hash: hash, Create: true}); err != nil {
		t.Fatal(err)
	}
	for _, other := range nodes {
		other.until("it knows the definition", other.Guard.Secured)
		_, err := other.admin.ListUsers(other.as("bob", password), &perdurepb.ListUsersRequest{})
		wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED) // the server knows bob
	}
	if _, err := n.admin.RemoveUser(n.as("admin", password), &perdurepb.RemoveUserRequest{Name: "bob"}); err != nil {
		t.Fatal(err)
	}
	for _, other := range nodes {
		_, err := other.admin.ListUsers(other.as("bob", password), &perdurepb.ListUsersRequest{})
		wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
		s, err := other.messages.Subscribe(other.as("bob", password))
		if err == nil {
			_, err = s.Recv()
		}
		wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	}
	for i := range 10 {
		_, _ = n.admin.ListUsers(n.as("bob", strings.Repeat("x", i)), &perdurepb.ListUsersRequest{})
	}
	_, err := n.admin.ListUsers(n.as("bob", "another guess"), &perdurepb.ListUsersRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_THROTTLED)
}

func TestUsersRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsersRefused)
}

func testUsersRefused(t *testing.T) {
	n := start(t, testRealm)
	hash := passwords.Hash([]byte("correct horse"))
	put := func(m *perdurepb.PutUserRequest) error {
		_, err := n.admin.PutUser(n.ctx(), m)
		return err
	}
	if err := put(&perdurepb.PutUserRequest{Name: "admin", Hash: hash}); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the client may repeat a call whose answer it did not get
		if err := put(&perdurepb.PutUserRequest{Name: "admin", Hash: hash, Create: true}); err != nil {
			t.Error(err)
		}
	}
	for _, tc := range []struct {
		what, want string
		m          *perdurepb.PutUserRequest
		reason     perdurepb.Reason
	}{
		{"again", "already", &perdurepb.PutUserRequest{Name: "admin", Hash: passwords.Decoy, Create: true}, perdurepb.Reason_REASON_INVALID_ARGUMENT},
		{"an unknown user", `did you mean "admin"`, &perdurepb.PutUserRequest{Name: "admim", Hash: hash, Change: true}, perdurepb.Reason_REASON_INVALID_ARGUMENT},
		{"a plain password", "hash", &perdurepb.PutUserRequest{Name: "bob", Hash: "correct horse"}, perdurepb.Reason_REASON_INVALID_ARGUMENT},
		{"a colon", "colon", &perdurepb.PutUserRequest{Name: "a:b", Hash: hash}, perdurepb.Reason_REASON_INVALID_NAME},
		{"no name", "empty", &perdurepb.PutUserRequest{Hash: hash}, perdurepb.Reason_REASON_INVALID_NAME},
	} {
		if e := wantReason(t, put(tc.m), tc.reason); !strings.Contains(e.Message, tc.want) || strings.Contains(e.Message, tc.m.Hash) {
			t.Errorf("%s: %s", tc.what, e.Message)
		}
	}
	if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(testRealm + rights)}); err != nil {
		t.Fatal(err)
	}
	_, err := n.admin.RemoveUser(n.as("admin", "correct horse"), &perdurepb.RemoveUserRequest{Name: "admin"})
	if e := wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT); !strings.Contains(e.Message, "last one") {
		t.Errorf("the last user: %s", e.Message)
	}
	if strings.Contains(n.log.String(), "correct horse") || strings.Contains(n.log.String(), "$argon2") {
		t.Error("the log has a password or a hash")
	}
	_, err = n.admin.Status(n.as("admin", "wrong"), &perdurepb.StatusRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	n.stop()
	text, err := os.ReadFile(filepath.Join(n.config.Data, "audit.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"user":"","address":"127.0.0.1:[0-9]+","action":"ApplyRealm","object":"realm revision [0-9]+","outcome":"done"}`,
		`"action":"PutUser","object":"user admin","outcome":"done"}`,
		`"user":"admin","method":"password","address":"127.0.0.1:[0-9]+","action":"RemoveUser","object":"user admin","outcome":"failed","reason":"INVALID_ARGUMENT"}`,
		`"user":"admin","address":"127.0.0.1:[0-9]+","action":"Status","object":"realm","outcome":"refused","reason":"UNAUTHENTICATED"}`,
	} {
		if !regexp.MustCompile(want).Match(text) {
			t.Errorf("the audit log lacks %s:\n%s", want, text)
		}
	}
}
