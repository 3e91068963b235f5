//go:build integration

package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const twoClusters = `
realm: two
clusters:
  - name: alpha
    durability: async
    services: [{name: a-1, server: s1}]
    stores: [{name: one, durables: [{name: keep, type: standard}]}]
  - name: beta
    durability: memory
    services: [{name: b-1, server: s1}]
    stores: [{name: two, durables: [{name: keep, type: shared}]}]
endpoints:
  - {name: one, store: one, default_durable: keep}
  - {name: two, store: two, default_durable: keep}
`

// startServer starts a server in the bubble of a test. The servers of package perduretest make backups, so it imports this package.
func startServer(t *testing.T, definition string) *apitest.Node {
	t.Helper()
	return apitest.Start(t, 1, definition)[0]
}

func publish(t *testing.T, c *client.Client, endpoint string) {
	t.Helper()
	p, err := c.Publisher(t.Context(), endpoint)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Publish(t.Context(), &message.Message{Key: "k", Body: []byte("one")}); err != nil {
		t.Fatal(err)
	}
	if err := p.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// messages returns how many messages each cluster has.
func messages(t *testing.T, c *client.Client) []uint64 {
	t.Helper()
	s, err := c.Admin().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var n []uint64
	for _, cluster := range s.Clusters {
		n = append(n, cluster.Stores[0].Messages)
	}
	return n
}

func TestCreateAndRestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCreateAndRestore)
}

func testCreateAndRestore(t *testing.T) {
	old := startServer(t, twoClusters).Connect()
	publish(t, old, "one")
	publish(t, old, "two")
	dir := filepath.Join(t.TempDir(), "copy")
	var steps []string
	made, err := Create(t.Context(), old, dir, WithVersion("v1"), WithProgress(func(now Progress) {
		if step := now.Cluster; now.Ended {
			steps = append(steps, step+" ended")
		} else if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}))
	if err != nil || made.Version != "v1" || len(made.Clusters) != 2 {
		t.Fatalf("%+v, %v", made, err)
	}
	if want := []string{"alpha", "alpha ended", "beta", "beta ended"}; !slices.Equal(steps, want) {
		t.Errorf("progress %q, want %q", steps, want)
	}

	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	var refused *Error
	if _, err := b.Restore(t.Context(), old); !errors.As(err, &refused) || refused.Reason != NotEmpty || refused.Cluster != "alpha" {
		t.Errorf("over live data: %v", err)
	}
	fresh := startServer(t, twoClusters).Connect()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var unfinished *UnfinishedError
	tried := false // Restore tries all clusters before it loads one
	if _, err := b.Restore(ctx, fresh, WithProgress(func(now Progress) {
		if now.Cluster == "beta" && tried {
			interrupt()
		}
		tried = tried || now.Cluster == "beta" && now.Ended
	})); !errors.As(err, &unfinished) || unfinished.Cluster != "beta" || unfinished.Loaded || !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted: %v", err)
	}
	for _, want := range [][]string{nil, {"alpha", "beta"}} { // the second restoration changes nothing
		kept, err := b.Restore(t.Context(), fresh)
		if err != nil || !slices.Equal(kept, want) {
			t.Fatalf("kept %q, %v; want %q", kept, err, want)
		}
		if n := messages(t, fresh); !slices.Equal(n, []uint64{1, 1}) {
			t.Errorf("the clusters have %d messages", n)
		}
	}
}

// Users are in a file of their own that only its owner can read. A user of the backup can restore it.
func TestUsers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsers)
}

func testUsers(t *testing.T) {
	const password, rights = "correct horse", `
security:
  users:
    - name: admin
      allow:
        - {may: [write-realm]}
        - {may: [administer], clusters: ['*']}
        - {may: [publish], endpoints: ['*']}
`
	login := client.WithCredentials(client.Password("admin", password))
	servers := startServer(t, twoClusters)
	old := servers.Connect(login)
	if _, err := admin.New(old).AddUser(t.Context(), "admin", password); err != nil {
		t.Fatal(err)
	}
	if _, err := old.Admin().ApplyRealm(t.Context(), []byte(twoClusters+rights), "realm.yaml"); err != nil {
		t.Fatal(err)
	}
	publish(t, old, "one")
	dir := filepath.Join(t.TempDir(), "copy")
	m, err := Create(t.Context(), old, dir)
	if err != nil || m.Users == nil || m.Format != newestFormat {
		t.Fatalf("%+v, %v", m, err)
	}
	info, err := os.Stat(filepath.Join(dir, usersName))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	document, err := os.ReadFile(filepath.Join(dir, realmName))
	if err != nil || strings.Contains(string(document), "$argon2") {
		t.Errorf("the definition has hashes: %v", err)
	}

	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	target := startServer(t, "")
	fresh := target.Connect(login)
	if _, err := b.Restore(t.Context(), fresh); err != nil {
		t.Fatal(err)
	}
	if n := messages(t, fresh); !slices.Equal(n, []uint64{1, 0}) {
		t.Errorf("the clusters have %d messages", n)
	}
	users, err := admin.New(fresh).Users(t.Context())
	if err != nil || len(users.Users) != 1 || !users.Users[0].Password || !users.Secured {
		t.Errorf("%+v, %v", users, err)
	}
	stranger := target.Connect(client.WithCredentials(client.Password("admin", "wrong horse")))
	if _, err := stranger.Admin().Status(t.Context()); !errors.Is(err, client.ErrUnauthenticated) {
		t.Errorf("with a wrong password: %v", err)
	}
}
