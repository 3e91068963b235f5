package embedder

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/embedded"
	"github.com/perdure/perdure/server"
)

const definition = `
realm: shop
clusters:
  - name: main
    stores: [{name: orders, endpoint: true, durables: [{name: billing, type: shared}]}]
amqp:
  vhosts: [{name: /, cluster: main}]
`

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func expectAnswer(t *testing.T, method, url, body, want string) {
	t.Helper()
	request := must(http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	text := string(must(io.ReadAll(response.Body)))
	if response.StatusCode != http.StatusOK || !strings.Contains(text, want) {
		t.Fatalf("%s %s answers %s, want %q in: %s", method, url, response.Status, want, text)
	}
}

//lint:ignore house a user's program has real sockets
func TestWholeServer(t *testing.T) {
	const anyPort = "127.0.0.1:0"
	peers := must(net.Listen("tcp", anyPort))
	config := server.Config{
		Name: "s1", Data: t.TempDir(), Core: "s1=" + peers.Addr().String(), ListenPeer: peers.Addr().String(),
		ListenClient: anyPort, ListenOps: anyPort, ListenHTTP: anyPort, ListenAMQP: anyPort,
		BackupTo: t.TempDir(), BackupEvery: time.Second,
	}
	options := embedded.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Listen: func(address string) (net.Listener, error) {
		if address == config.ListenPeer {
			return peers, nil
		}
		return net.Listen("tcp", address)
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	ready, ended := make(chan *server.Server, 1), make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- embedded.Run(ctx, config, options, func(_ context.Context, s *server.Server) { ready <- s })
	}()
	t.Cleanup(func() { <-ended })
	var s *server.Server
	select {
	case s = <-ready:
	case err := <-ended:
		t.Fatalf("the server has not become ready: %v", err)
	}
	c := must(client.Connect(ctx, s.ClientAddr()))
	defer c.Close(ctx)
	must(c.Admin().ApplyRealm(ctx, []byte(definition), "shop.yaml"))

	expectAnswer(t, "POST", "http://"+s.HTTPAddr()+"/v1/endpoints/orders/messages?timeout=60s", `{"messages":[{"body":"one pizza"}]}`, `"ids"`)
	expectAnswer(t, "GET", "http://"+s.OpsAddr()+"/api/v1/endpoints/orders/messages", "", "one pizza")
	expectAnswer(t, "GET", "http://"+s.OpsAddr()+"/", "", "<html")

	connection := must(amqp.Dial("amqp://guest:guest@" + s.AMQPAddr()))
	defer connection.Close()
	orders := must(must(connection.Channel()).ConsumeWithContext(ctx, "perdure:orders/billing", "", false, false, false, false, nil))
	if got := <-orders; string(got.Body) != "one pizza" {
		t.Fatalf("AMQP delivers %q", got.Body)
	}

	for len(must(filepath.Glob(filepath.Join(config.BackupTo, "*", "manifest.json")))) == 0 {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal("the server makes no backup")
		}
	}

	if err := c.Admin().StopServer(ctx, "s1"); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil || ctx.Err() != nil {
		t.Errorf("after an operator's request to stop, Run returns %v; its context: %v", err, ctx.Err())
	}
}

//lint:ignore house no server starts
func TestBadSettingsAreRefused(t *testing.T) {
	for want, config := range map[string]server.Config{
		"listen_ops: :7402 is reachable from other machines": {ListenOps: ":7402"},
		"backup_to: backups cannot be kept at":               {BackupTo: "ftp://localhost/backups"},
		"begins with ~":                                      {StateDir: "~/state"},
		"backup_keep":                                        {BackupKeep: -1},
	} {
		config.Name, config.Data, config.Core = "s1", t.TempDir(), "s1=127.0.0.1:7401"
		options := embedded.Options{Listen: func(string) (net.Listener, error) { return nil, net.ErrClosed }}
		if _, err := embedded.Open(t.Context(), config, options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open returns %v, want %q", err, want)
		}
	}
}

// An empty address would make net.Listen accept connections from all machines.
func TestEmptyAddressesMeanLoopback(t *testing.T) {
	config := must(server.Config{Name: "s1", Data: t.TempDir(), Core: "s1=127.0.0.1:7401"}.Complete())
	for _, address := range []string{config.ListenClient, config.ListenPeer, config.ListenOps} {
		if !strings.HasPrefix(address, "127.0.0.1:") {
			t.Errorf("the server would listen on %q", address)
		}
	}
}
