//go:build integration

package setup

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/embedded/whole"
	"github.com/perdure/perdure/internal/testwait"
	"github.com/perdure/perdure/server/testrig"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

const (
	firstPassword = "the first password"
	laterPassword = "a later password"
	queues        = 150 // an import takes several transactions for these
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func file(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// brokerFile returns RabbitMQ's definitions. The password of clerk is guest. RabbitMQ's admin must not replace the first user.
func brokerFile(t *testing.T) string {
	var declared, bound []string
	for i := range queues {
		declared = append(declared, fmt.Sprintf(`{"vhost": "billing", "name": "q%d", "durable": true}`, i))
		bound = append(bound, fmt.Sprintf(`{"vhost": "billing", "source": "events", "destination": "q%d", "destination_type": "queue", "routing_key": ""}`, i))
	}
	return file(t, `{"vhosts": [{"name": "/"}, {"name": "billing"}],
		"users": [{"name": "clerk", "password_hash": "wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"}, {"name": "admin", "password": "of RabbitMQ"}],
		"permissions": [{"user": "clerk", "vhost": "billing", "configure": ".*", "write": ".*", "read": ".*"}],
		"policies": [{"vhost": "billing", "name": "short", "pattern": "^q1", "apply-to": "queues", "definition": {"max-length": 10}}],
		"exchanges": [{"vhost": "billing", "name": "events", "type": "fanout", "durable": true}],
		"queues": [`+strings.Join(declared, ",")+`], "bindings": [`+strings.Join(bound, ",")+`]}`)
}

// expectQueues checks that the realm has the policy of brokerFile, and n of its queues with their bindings.
func expectQueues(t *testing.T, c *client.Client, n int) {
	t.Helper()
	r := must(realm.Parse("the realm", must(admin.New(c).GetRealm(t.Context(), 0)).Document))
	if got := must(amqptool.Export(t.Context(), c, r, "")); len(got.Queues) != n || len(got.Bindings) != n || len(got.Policies) != 1 {
		t.Fatalf("%d queues, %d bindings and %d policies; want %d queues", len(got.Queues), len(got.Bindings), len(got.Policies), n)
	}
}

func asAdmin(password string) client.Option {
	return client.WithCredentials(client.Password("admin", password))
}

func connect(t *testing.T, address string, options ...client.Option) *client.Client {
	c := must(client.Connect(t.Context(), address, options...))
	t.Cleanup(func() { _ = c.Close(t.Context()) })
	return c
}

// channel logs in to the virtual host billing.
func channel(t *testing.T, socket net.Conn) *amqp.Channel {
	t.Cleanup(func() { _ = socket.Close() })
	login := []amqp.Authentication{&amqp.PlainAuth{Username: "clerk", Password: "guest"}}
	return must(must(amqp.Open(socket, amqp.Config{SASL: login, Vhost: "billing", Locale: "en_US"})).Channel())
}

// await asks often, so that it notices a state that lasts only for a moment.
func await(t *testing.T, what string, met func() bool) {
	t.Helper()
	testwait.Poll{Limit: 2 * time.Minute, Every: 5 * time.Millisecond}.Until(t, what, met)
}

// rig has servers in virtual time.
type rig struct {
	t       *testing.T
	network *testnet.Network
	servers []*testrig.Node
	log     io.Writer // of the servers that start next
}

// newRig prepares n servers with a first user and RabbitMQ's definitions.
func newRig(t *testing.T, n int) *rig {
	r := &rig{t: t, network: testnet.New(), log: t.Output()}
	free := r.network.FreeAddress
	for i := range n {
		s := testrig.New(testrig.Name(i), "", r.network.Host(testrig.Name(i)), free)
		c := &s.Config
		c.Data, c.ListenHTTP, c.ListenAMQP, c.ListenAMQPAPI = t.TempDir(), free(), free(), free()
		c.SetupUser, c.SetupPasswordFile, c.SetupDefinitions = "admin", file(t, firstPassword+"\r\n"), brokerFile(t)
		r.servers = append(r.servers, s)
	}
	testrig.Found(r.servers, n)
	return r
}

func (r *rig) open(i int) error {
	err := r.servers[i].Start(whole.Open, server.Network{}, slog.New(slog.NewTextHandler(r.log, nil)))
	if s := r.servers[i].Server; err == nil {
		r.t.Cleanup(func() { check(s.Close(context.Background())) })
	}
	return err
}

func (r *rig) openAll() {
	for i := range r.servers {
		check(r.open(i))
	}
}

func (r *rig) start() *rig {
	r.openAll()
	for _, s := range r.servers {
		await(r.t, "a ready server", s.Ready)
	}
	return r
}

func (r *rig) connect(i int, options ...client.Option) *client.Client {
	return connect(r.t, r.servers[i].Config.ListenClient, append([]client.Option{client.WithDialer(r.network.Host("test").Dial), client.WithRetry(time.Minute)}, options...)...)
}

func (r *rig) deleteQueue(i int) {
	must(channel(r.t, must(r.network.Host("test").Dial(r.t.Context(), r.servers[i].Config.ListenAMQP))).QueueDelete("q0", false, false, false))
}

// browser returns a client at an IP address, for which every name leads to one listener.
func (r *rig) browser(ip, listener string) *http.Client {
	host := r.network.Host("test").From(netip.MustParseAddr(ip))
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return host.Dial(ctx, listener) }
	return &http.Client{Jar: must(cookiejar.New(nil)), Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

// answer returns the status and the body of a response, or the error.
func answer(response *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // a killed server sends only a part
	return response.Status + " " + string(body)
}

func expect(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %q", got, want)
	}
}
