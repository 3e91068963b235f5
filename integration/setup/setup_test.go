//go:build integration

package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server"
)

func TestMistakesEndTheServerBeforeItHasData(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		secured := file(t, "realm: shop\nsecurity: {users: [{name: root, allow: [{may: [write-realm]}]}, {name: admin, allow: [{may: [read-realm]}]}]}")
		for want, change := range map[string]func(*server.Config){
			"no default":          func(c *server.Config) { c.SetupPasswordFile = "" },
			"it is empty":         func(c *server.Config) { c.SetupPasswordFile = file(t, "\n") },
			"at least 8":          func(c *server.Config) { c.SetupPasswordFile = file(t, "short") },
			"a password too":      func(c *server.Config) { c.SetupPassword = firstPassword },
			"has no user":         func(c *server.Config) { c.SetupUser = "" },
			"--setup-open":        func(c *server.Config) { c.SetupUser, c.SetupPasswordFile = "", "" },
			"an open realm":       func(c *server.Config) { c.SetupOpen = true },
			"able to read":        func(c *server.Config) { c.SetupRealm = c.Data + "/missing" },
			"setup_realm: ":       func(c *server.Config) { c.SetupRealm = file(t, "") },
			"without write-realm": func(c *server.Config) { c.SetupRealm = secured },
			"no one could log in": func(c *server.Config) { c.SetupRealm, c.SetupUser, c.SetupPasswordFile = secured, "", "" },
			"setup_definitions: ": func(c *server.Config) { c.SetupDefinitions = secured },
			"--listen-amqp":       func(c *server.Config) { c.ListenAMQP = "" },
		} {
			r := newRig(t, 1)
			change(&r.servers[0].Config)
			expect(t, r.open(0), want)
			if left := must(os.ReadDir(r.servers[0].Config.Data)); len(left) > 0 {
				t.Errorf("%s: the server has written %v", want, left)
			}
		}
	})
}

func TestEveryPortIsClosedUntilTheSetupSucceeds(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 1)
		c := &r.servers[0].Config
		c.SetupRealm = file(t, "realm: shop") // the virtual hosts have no cluster
		r.openAll()
		<-time.After(time.Minute)
		for listener, path := range map[string]string{c.ListenOps: "/api/v1/users", c.ListenHTTP: "/readyz", c.ListenAMQPAPI: "/api/whoami"} {
			expect(t, answer(r.browser("127.0.0.1", listener).Get("http://localhost"+path)), "the setup has not applied")
			expect(t, answer(r.browser("127.0.0.1", listener).Get("http://localhost/readyz")), "503 ")
		}
		_, err := r.connect(0).Admin().ApplyRealm(t.Context(), []byte("realm: other"), "other.yaml")
		expect(t, err, "the setup has not applied")

		check(r.servers[0].Close(t.Context()))
		c.SetupRealm = file(t, `{"realm": "shop", "clusters": [{"name": "main"}]}`)
		expectQueues(t, r.start().connect(0, asAdmin(firstPassword)), queues)
	})
}

// Each server is cut off in turn, so one of them is the importer.
func TestOthersCompleteTheImportAndALateServerUndoesNothing(t *testing.T) {
	testtier.Long(t)
	for late := range 3 {
		t.Run(fmt.Sprint("s", late+1), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r, other := newRig(t, 3), (late+1)%3
				r.openAll()
				await(t, "the import", func() bool {
					why := answer(r.browser("127.0.0.1", r.servers[other].Config.ListenOps).Get("http://localhost/readyz"))
					return strings.Contains(why, "not imported") && !strings.Contains(why, "service ")
				})
				r.network.Set(testnet.Around(r.servers[late].Config.Name), testnet.Link{Silent: true})
				await(t, "the other servers", r.servers[other].Ready)
				c := r.connect(other, asAdmin(firstPassword))
				expectQueues(t, c, queues)
				r.deleteQueue(other)
				r.network.Heal()
				await(t, "the late server", r.servers[late].Ready)
				<-time.After(15 * time.Second)
				expectQueues(t, c, queues-1)
			})
		})
	}
}

func TestRestartedAndEmptyServersKeepLaterChanges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 3).start()
		r.deleteQueue(0)
		check(admin.New(r.connect(0, asAdmin(firstPassword))).ChangePassword(t.Context(), "admin", laterPassword))
		for _, s := range r.servers {
			check(s.Close(t.Context()))
		}
		check(os.Remove(r.servers[0].Config.SetupPasswordFile))
		r.servers[1].Config.Data = t.TempDir()
		r.start()
		<-time.After(15 * time.Second) // every server has had its turn
		expectQueues(t, r.connect(1, asAdmin(laterPassword)), queues-1)
	})
}

func TestRestoreReplacesOnlyAnUnusedSetup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, dir, lost := t.Context(), filepath.Join(t.TempDir(), "backup"), newRig(t, 1)
		lost.servers[0].Config.SetupRealm = file(t, "realm: shop\nclusters: [{name: main, stores: [{name: orders, endpoint: true, durables: [{name: d, type: shared}]}]}]")
		c := lost.start().connect(0, asAdmin(firstPassword))
		lost.deleteQueue(0)
		must(c.Tx().Publish("orders", &message.Message{Body: []byte("one pizza")}).Commit(ctx))
		check(admin.New(c).RemoveUser(ctx, "clerk"))
		must(backup.Create(ctx, c, dir))
		restore := func(r *rig, password string) error {
			_, err := must(backup.Read(dir)).Restore(ctx, r.connect(0, asAdmin(password)))
			return err
		}
		expect(t, restore(lost, firstPassword), "has been used")

		for _, password := range []string{firstPassword, laterPassword} {
			r := newRig(t, 1)
			r.servers[0].Config.SetupPasswordFile = file(t, password)
			err := restore(r.start(), password)
			if password != firstPassword {
				expect(t, err, "repeat the restore")
				err = restore(r, firstPassword)
			}
			check(err)
			check(r.servers[0].Close(ctx))
			c = r.start().connect(0, asAdmin(firstPassword))
			expectQueues(t, c, queues-1)
			if held, users := must(c.Admin().Store(ctx, "orders")).Messages, must(admin.New(c).ExportUsers(ctx)); held != 1 || len(users) != 1 {
				t.Errorf("%d messages and %d passwords", held, len(users))
			}
		}
	})
}

func TestListedNetworksLogInAtEveryPortUnderAnyName(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const listed, other = "192.0.2.9", "192.0.2.99"
		for _, certificate := range []bool{false, true} {
			r := newRig(t, 1)
			c := &r.servers[0].Config
			c.PlainLogins, c.SetupDefinitions, c.SetupPasswordFile = "192.0.2.0/28", "", file(t, "password")
			if certificate {
				apitest.NewAuthority(t).Secure(c)
			}
			r.start()
			for listener, path := range map[string]string{c.ListenOps: "/api/v1/users", c.ListenHTTP: "/v1/endpoints/default/messages", c.ListenAMQPAPI: "/api/whoami"} {
				expect(t, answer(r.browser(listed, listener).Get("http://admin:password@broker"+path)), "200 OK")
				expect(t, answer(r.browser(listed, listener).Get("http://admin:wrong@broker"+path)), "401 ")
				expect(t, answer(r.browser(listed, listener).Get("http://broker"+path)), "401 ")
				if got := answer(r.browser(other, listener).Get("http://admin:password@broker" + path)); strings.HasPrefix(got, "200 ") {
					t.Errorf("%s from another network: %s", path, got)
				}
			}
			console, moved := r.browser(listed, c.ListenOps), r.browser(other, c.ListenOps)
			expect(t, answer(console.Get("http://broker/api/v1/session")), `"password"`)
			login := strings.NewReader(`{"user": "admin", "password": "password"}`)
			expect(t, answer(console.Post("http://broker/api/v1/session", "application/json", login)), "200 OK")
			expect(t, answer(console.Get("http://broker/api/v1/users")), "200 OK")
			if !certificate {
				moved.Jar = console.Jar
				expect(t, answer(moved.Get("http://broker/api/v1/users")), "without TLS")
			}

			admin := admin.New(r.connect(0, asAdmin("password"), client.WithDialer(r.network.Host("test").From(netip.MustParseAddr(listed)).Dial)))
			must(admin.Users(t.Context()))
			_, err := admin.ExportUsers(t.Context())
			expect(t, err, "only sent over TLS")
		}
	})
}

func TestOpenServerChecksHostNamesAndNeedsItsWordAgain(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 1)
		c := &r.servers[0].Config
		c.SetupUser, c.SetupPasswordFile, c.SetupOpen, c.PlainLogins = "", "", true, "192.0.2.0/28"
		expectQueues(t, r.start().connect(0), queues)
		for _, listener := range []string{c.ListenOps, c.ListenHTTP, c.ListenAMQPAPI} {
			expect(t, answer(r.browser("192.0.2.9", listener).Get("http://broker/api/whoami")), "--ops-hosts")
		}
		check(r.servers[0].Close(t.Context()))
		expect(t, r.standAlone(), "has no security")
		check(os.Remove(filepath.Join(c.Data, catalog.ViewFile))) // now only the log knows that
		check(r.standAlone())
		r.openAll()
		<-time.After(10 * time.Second)
		expect(t, answer(r.browser("127.0.0.1", c.ListenOps).Get("http://localhost/api/v1/users")), "only with PERDURE_SETUP_OPEN")
	})
}

// standAlone gives the first server the settings of the manual's container.
func (r *rig) standAlone() error {
	c, flags := &r.servers[0].Config, pflag.NewFlagSet("server", pflag.ContinueOnError)
	server.Flags(flags)
	check(flags.Parse([]string{
		"--standalone", "--data", c.Data, "--setup-user", "admin", "--setup-password", firstPassword, "--plain-logins", "192.0.2.0/28",
		"--listen-client", c.ListenClient, "--listen-ops", c.ListenOps, "--listen-http", c.ListenHTTP,
		"--listen-amqp", c.ListenAMQP, "--listen-amqp-api", c.ListenAMQPAPI,
	}))
	loaded, err := server.LoadConfig(flags, nil)
	if err == nil {
		*c = loaded
	}
	return err
}

func TestStandaloneServerHasNoPeerPortAndSendsClientsNowhere(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 1)
		check(r.standAlone())
		r.servers[0].Config.SetupDefinitions = brokerFile(t)
		host := r.start().network.Host("test")
		_, err := host.Dial(t.Context(), r.servers[0].Config.ListenPeer)
		expect(t, err, "refused")
		c := r.connect(0, asAdmin(firstPassword), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if address != r.servers[0].Config.ListenClient && !strings.HasSuffix(address, ":0") {
				t.Errorf("the client would send its password to %s", address)
			}
			return host.Dial(ctx, address)
		}))
		expectQueues(t, c, queues)
		must(c.Tx().Publish("default", &message.Message{}).Commit(t.Context()))
	})
}

// A program publishes at some moment of a restore. The restore must keep a confirmed message, or fail.
func TestRestoreDeletesNoConfirmedMessage(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, dir := t.Context(), filepath.Join(t.TempDir(), "backup")
		start := func() (*server.Server, *client.Client) {
			r := newRig(t, 1)
			c := &r.servers[0].Config
			c.SetupUser, c.SetupPasswordFile, c.SetupDefinitions, c.SetupOpen = "", "", "", true
			c.SetupRealm = file(t, "realm: shop\nclusters: [{name: main, stores: [{name: orders, endpoint: true, durables: [{name: d, type: shared}]}]}]")
			return r.start().servers[0].Server, r.connect(0)
		}
		_, lost := start()
		must(backup.Create(ctx, lost, dir))
		for delay := range 12 {
			s, c := start()
			p, published := must(c.Publisher(ctx, "orders")), make(chan error, 1)
			time.AfterFunc(time.Duration(delay)*2*time.Millisecond, func() {
				_, err := p.Publish(ctx, &message.Message{Body: []byte("one pizza")})
				published <- err
			})
			_, restored := must(backup.Read(dir)).Restore(ctx, c)
			err := <-published
			t.Logf("round %d: restore: %v; publish: %v", delay, restored, err)
			if err == nil && must(c.Admin().Store(ctx, "orders")).Messages != 1 {
				t.Error("the confirmed message is gone")
			}
			_ = c.Close(ctx) // it repeats the error of the publish
			check(s.Close(ctx))
		}
	})
}

func TestFirstUserMayBeTheOnlyOneWhoChangesTheRealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		for _, text := range []string{
			"realm: shop # ours\nclusters: [{name: main}]\nsecurity: {users: [{name: app, allow: [{may: [read-realm]}]}]}",
			"realm: shop # ours\r\nsecurity: {roles: [{name: app, allow: [{may: [read-realm]}]}]}\r\n",
		} {
			r, nobody := newRig(t, 1), newRig(t, 1)
			c := &nobody.servers[0].Config
			c.SetupRealm, c.SetupUser, c.SetupPasswordFile = file(t, text), "", ""
			expect(t, nobody.open(0), "nobody could change the realm")
			r.servers[0].Config.SetupRealm, r.servers[0].Config.SetupDefinitions = c.SetupRealm, ""
			stored := must(admin.New(r.start().connect(0, asAdmin(firstPassword))).GetRealm(t.Context(), 0))
			for _, want := range []string{"# ours", "app", "write-realm"} {
				expect(t, string(stored.Document), want)
			}
		}
	})
}
