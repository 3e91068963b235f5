//go:build integration

package backup

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// The permission backup is enough, also with users and a cycle of links. It changes no data.
func TestPermissionBackup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPermissionBackup)
}

func testPermissionBackup(t *testing.T) {
	const password = "correct horse"
	ctx, definition := t.Context(), withLinks("{name: mesh, from: [a, b], to: [a, b]}", "a", "b")
	servers := startServer(t, definition)
	root := servers.Connect(client.WithCredentials(client.Password("root", password)))
	for _, name := range []string{"root", "job"} {
		if _, err := admin.New(root).AddUser(ctx, name, password); err != nil {
			t.Fatal(err)
		}
	}
	rights := "security: {users: [{name: root, allow: [{may: [write-realm]}]}, {name: job, allow: [{may: [backup]}]}]}\n"
	if _, err := root.Admin().ApplyRealm(ctx, []byte(definition+rights), "realm.yaml"); err != nil {
		t.Fatal(err)
	}
	job := servers.Connect(client.WithCredentials(client.Password("job", password)))
	paused := false
	m, err := Create(ctx, job, t.TempDir(), WithProgress(func(Progress) {
		pairs, err := job.Admin().Links(ctx)
		paused = paused || err == nil && pairs[0].State == "paused"
	}))
	if err != nil || m.Users == nil || len(m.Clusters) != 2 || !paused {
		t.Fatalf("%+v, paused %v: %v", m, paused, err)
	}
	_, onServer := admin.New(job).SaveCluster(ctx, "a", admin.SaveRequest{Online: true})
	_, applied := job.Admin().ApplyRealm(ctx, []byte(definition), "realm.yaml")
	_, forEver := job.Admin().PauseLink(ctx, "mesh")
	for _, err := range []error{onServer, applied, forEver} {
		if !errors.Is(err, client.ErrPermissionDenied) {
			t.Errorf("%v, want a refusal", err)
		}
	}
}

// The refusal says that nothing was changed, so the users must not be there.
func TestRestoreByTheWrongUser(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const password = "correct horse"
		ctx, dir, check := t.Context(), t.TempDir(), (&sites{T: t}).check
		as := func(user string) client.Option { return client.WithCredentials(client.Password(user, password)) }
		root := startServer(t, "").Connect(as("root"))
		_, err := admin.New(root).AddUser(ctx, "root", password)
		check(err)
		_, err = root.Admin().ApplyRealm(ctx, []byte(withLinks("", "a")+"security: {users: [{name: root, allow: [{may: [write-realm, backup]}]}]}\n"), "realm.yaml")
		check(err)
		_, err = Create(ctx, root, dir)
		check(err)
		b, err := Read(dir)
		check(err)

		authority := apitest.NewAuthority(t)
		n := apitest.InMemory(t, 1)[0]
		authority.Secure(&n.Config)
		n.Open(server.Network{})
		n.AwaitReady()
		shop := n.Connect(client.WithTLS(authority.Trusted(authority.Issue("shop"))))
		if _, err = b.Restore(ctx, shop); !errors.Is(err, client.ErrRealmInvalid) || !strings.Contains(err.Error(), `you are user "shop", and may not restore`) {
			t.Errorf("the error is %v", err)
		}
		if users, err := admin.New(shop).ExportUsers(ctx); err != nil || len(users) > 0 {
			t.Errorf("the servers have the users %+v: %v", users, err)
		}
	})
}
