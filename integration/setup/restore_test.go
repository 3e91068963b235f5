//go:build integration

package setup

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

func backUp(t *testing.T, c *client.Client) *backup.Backup {
	dir := filepath.Join(t.TempDir(), "backup")
	must(backup.Create(t.Context(), c, dir))
	return must(backup.Read(dir))
}

func TestRestoreKeepsADeletedPasswordOnlyForItsLogin(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, authority := t.Context(), apitest.NewAuthority(t)
		start := func(login ...client.Option) *client.Client {
			r := newRig(t, 1)
			r.servers[0].Config.SetupDefinitions = ""
			authority.Secure(&r.servers[0].Config)
			return r.start().connect(0, append(login, client.WithTLS(authority.Trusted(authority.Issue("admin"))))...)
		}
		lost := start()
		check(admin.New(lost).RemoveUser(ctx, "admin"))
		b := backUp(t, lost)
		for kept, c := range []*client.Client{start(), start(asAdmin(firstPassword))} {
			var told string
			must(b.Restore(ctx, c, backup.WithNotices(func(text string) { told += text + "\n" })))
			expect(t, told, "replaces the setup")
			if users := must(admin.New(c).ExportUsers(ctx)); len(users) != kept || strings.Count(told, `user "admin"`) != kept {
				t.Errorf("%d passwords, want %d; the restore said:\n%s", len(users), kept, told)
			}
		}
	})
}

func TestRefusedRestoreSaysHowToContinue(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		start := func(security string) *client.Client {
			r := newRig(t, 1)
			r.servers[0].Config.SetupDefinitions = ""
			r.servers[0].Config.SetupRealm = file(t, "realm: shop\nclusters: [{name: a, stores: [{name: one}]}, {name: b, stores: [{name: two}]}]\n"+security)
			return r.start().connect(0, asAdmin(firstPassword))
		}
		b := backUp(t, start(""))
		c := start("security: {users: [{name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: [a]}]}]}")
		_, err := b.Restore(ctx, c)
		expect(t, err, "needs administer on cluster b")
		if must(c.Admin().Status(ctx)).Clusters[0].Suspended {
			t.Error("cluster a stays suspended")
		}

		c = start("")
		must(admin.New(c).LockRealm(ctx, "an editor", 20*time.Second, false))
		_, err = b.Restore(ctx, c)
		expect(t, err, "perdure cluster resume")
		<-time.After(30 * time.Second)
		must(b.Restore(ctx, c))
	})
}
