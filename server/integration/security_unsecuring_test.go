//go:build integration

package integration

import (
	"context"
	"errors"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/fault"
)

// Only a request that says so removes the permissions, whichever call and server it takes.
func TestOpeningTakesAWord(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOpeningTakesAWord)
}

func testOpeningTakesAWord(t *testing.T) {
	nodes := three(t)
	n := nodes[0]
	n.apply(threeRealm)
	const password = "correct horse"
	ctx := n.as("admin", password)
	must(n.admin.PutUser(ctx, &perdurepb.PutUserRequest{Name: "admin", Hash: passwords.Hash([]byte(password))}))
	revision := must(n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(threeRealm + rights)})).GetRevision()
	for _, at := range nodes { // the others may not know that revision yet
		for _, m := range []*perdurepb.ApplyRealmRequest{{}, {Check: true, ExpectedRevision: revision}, {IgnoreLock: true, NoWait: true}} {
			m.Document = []byte(threeRealm)
			_, err := at.admin.ApplyRealm(ctx, m)
			wantReason(t, err, perdurepb.Reason_REASON_WOULD_OPEN)
			_, err = at.admin.ApplyRealmKeeping(ctx, m)
			wantReason(t, err, perdurepb.Reason_REASON_WOULD_OPEN)
		}
	}
	// No form of the section permits something to an anonymous client.
	for _, section := range []string{"security:\n", "security: {}\n", "security:\n  users: [{name: '', allow: [{may: [write-realm]}]}]\n"} {
		_, err := n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(threeRealm + section)})
		wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID)
	}
	c := must(n.connectTo(n.ClientAddr(), client.WithCredentials(client.Password("admin", password))))
	defer func() { _ = c.Close(n.ctx()) }() // it has no streams
	if _, err := c.Admin().ApplyRealm(n.ctx(), []byte(threeRealm), "old.yaml"); !errors.Is(err, client.ErrWouldOpen) {
		t.Fatalf("without the option: %v", err)
	}
	if plan := must(c.Admin().ApplyRealm(n.ctx(), []byte(threeRealm), "old.yaml", client.AllowOpen())); plan.Revision != revision+1 {
		t.Errorf("the open realm has revision %d, want %d", plan.Revision, revision+1)
	}
}

// A request may expect a revision that does not exist yet. If that one brings permissions, they stay.
func TestOpeningIsJudgedAgainstTheExpectedRevision(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOpeningIsJudgedAgainstTheExpectedRevision)
}

func testOpeningIsJudgedAgainstTheExpectedRevision(t *testing.T) {
	n := start(t, testRealm)
	must(n.admin.PutUser(n.ctx(), &perdurepb.PutUserRequest{Name: "admin", Hash: passwords.Hash([]byte("correct horse"))}))
	early := &perdurepb.ApplyRealmRequest{Document: []byte(testRealm), Check: true, ExpectedRevision: n.Realm.View().Revision + 1}
	// The server judges nothing without that revision, which might arrive after its checks.
	_, err := n.ApplyRealm(n.ctx(), early)
	if e := wantReason(t, err, perdurepb.Reason_REASON_REVISION_CONFLICT); !strings.Contains(e.Message, "as far as server s1 knows") {
		t.Errorf("the server has proposed the definition: %s", e.Message)
	}
	must(n.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(testRealm + rights)}))
	_, err = n.ApplyRealm(n.ctx(), early)
	wantReason(t, err, perdurepb.Reason_REASON_WOULD_OPEN)
}

// A call that began while the realm was open, or at a server that thought so, changes nothing once the realm
// has permissions. If it has a password, it continues as that user.
func TestCallInFlightMeetsNewPermissions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCallInFlightMeetsNewPermissions)
}

func testCallInFlightMeetsNewPermissions(t *testing.T) {
	n := start(t, testRealm)
	hash := passwords.Hash([]byte("correct horse"))
	must(n.admin.PutUser(n.ctx(), &perdurepb.PutUserRequest{Name: "admin", Hash: hash}))

	apply := func(ctx context.Context) error {
		_, err := n.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(testRealm), AllowOpen: true})
		return err
	}
	calls := []func(context.Context) error{
		apply,
		func(ctx context.Context) error {
			_, err := n.ExportUsers(ctx, &perdurepb.ExportUsersRequest{})
			return err
		},
		func(ctx context.Context) error {
			_, err := n.PutUser(ctx, &perdurepb.PutUserRequest{Name: "intruder", Hash: hash})
			return err
		},
		func(ctx context.Context) error {
			_, err := n.EnsureEndpoint(ctx, &perdurepb.EnsureEndpointRequest{Name: "back-door", Store: "flights"})
			return err
		},
		func(ctx context.Context) error {
			_, err := n.Switcher.SetReadOnly(ctx, &perdurepb.SetReadOnlyRequest{ReadOnly: true})
			return err
		},
		func(ctx context.Context) error {
			_, err := n.LockRealm(ctx, &perdurepb.LockRealmRequest{Owner: "intruder", LeaseMs: 60_000})
			return err
		},
	}
	admin, callers := n.inFlight(n.as("admin", "correct horse")), make([]context.Context, len(calls))
	for i := range calls {
		callers[i] = n.inFlight(n.ctx())
	}
	must(n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(testRealm + rights)}))
	n.until("it has permissions", n.Guard.Secured)
	for i, call := range calls {
		if err := call(callers[i]); err == nil || fault.Of(err).Reason != perdurepb.Reason_REASON_UNAUTHENTICATED {
			t.Fatalf("call %d: %v", i, err)
		}
	}
	if err := apply(admin); err != nil {
		t.Errorf("with a password: %v", err)
	}
}
