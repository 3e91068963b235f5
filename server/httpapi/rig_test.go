package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/console"
)

func TestMain(m *testing.M) {
	testtier.Overlap()
	goleak.VerifyTestMain(m)
}

// patience bounds every wait of a test.
const patience = 90 * time.Second

// object is a JSON object.
type object = map[string]any

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick, end := time.NewTicker(10*time.Millisecond), time.After(patience)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-end:
			t.Fatalf("still waiting until %s", what)
		}
	}
}

// node is a server with the API and the console, on TCP.
type node struct {
	*server.Server
	t      *testing.T
	config server.Config
	api    *API
	served sync.Map    // the names of the routes that a visitor has used with success
	afar   atomic.Bool // new connections of operators seem to come from another machine
}

// farListener gives connections the address of another machine while its node says so.
type farListener struct {
	net.Listener
	node *node
}

func (l farListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil && l.node.afar.Load() {
		return farConn{c}, nil
	}
	return c, err
}

type farConn struct{ net.Conn }

func (farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 4321} }

// start opens the servers s1, s2 and so on. change may be nil.
func start(t *testing.T, count int, change func(*server.Config)) []*node {
	t.Helper()
	nodes, listeners := make([]*node, count), map[string]net.Listener{}
	var core []string
	for i := range nodes {
		n := &node{t: t, config: server.Config{Name: fmt.Sprint("s", i+1), Data: t.TempDir()}}
		for _, address := range []*string{&n.config.ListenClient, &n.config.ListenPeer, &n.config.ListenOps} {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			*address, listeners[l.Addr().String()] = l.Addr().String(), l
		}
		listeners[n.config.ListenOps] = farListener{listeners[n.config.ListenOps], n}
		nodes[i], core = n, append(core, n.config.Name+"="+n.config.ListenPeer)
	}
	for _, n := range nodes {
		if n.config.Core = strings.Join(core, ","); change != nil {
			change(&n.config)
		}
		logger := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
		n.Server = must(server.OpenOn(t.Context(), server.Network{
			Listen: func(address string) (net.Listener, error) { return listeners[address], nil }, Console: console.Handler(),
			API: func(g *server.Gateway) http.Handler {
				n.api = New(g, Options{Logger: logger, Version: server.Version})
				return n.api
			},
		}, n.config, logger))
		t.Cleanup(n.kill)
	}
	for _, n := range nodes {
		eventually(t, n.config.Name+" is ready", n.Ready)
	}
	return nodes
}

// kill stops the server without a handover.
func (n *node) kill() {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	if err := n.Close(now); err != nil {
		n.t.Error(err)
	}
}

func (n *node) connect(options ...client.Option) *client.Client {
	c := must(client.Connect(n.t.Context(), n.ClientAddr(), append(options, client.WithConnectTimeout(patience))...))
	n.t.Cleanup(func() { _ = c.Close(n.t.Context()) }) // the test has ended, and its context, too
	return c
}

// audited reports whether a line of the audit log of some server has all the texts.
func audited(nodes []*node, texts ...string) bool {
	for _, n := range nodes {
	lines:
		for line := range strings.Lines(string(must(os.ReadFile(filepath.Join(n.config.Data, "audit.log"))))) {
			for _, text := range texts {
				if !strings.Contains(line, text) {
					continue lines
				}
			}
			return true
		}
	}
	return false
}

// shop returns a realm on some servers.
func shop(servers int) string {
	var services []string
	for i := 1; i <= servers; i++ {
		services = append(services, fmt.Sprintf("{name: main-%d, server: s%d}", i, i))
	}
	return `realm: shop
clusters:
  - name: main
    services: [` + strings.Join(services, ", ") + `]
    stores:
      - name: orders
        retention: {time: 1h}
        durables: [{name: kitchen, type: shared, dead_letter: failed}]
      - name: failed
endpoints:
  - {name: orders, store: orders, templates: [ftl.standard.template]}
`
}

// visitor sends requests to one server.
type visitor struct {
	t      *testing.T
	node   *node
	origin string
	client *http.Client
	header http.Header
}

// visit returns a visitor. config is nil for one without TLS.
func (n *node) visit(t *testing.T, config *tls.Config) visitor {
	scheme := "http://"
	if config != nil {
		scheme = "https://"
	}
	transport := &http.Transport{TLSClientConfig: config}
	t.Cleanup(transport.CloseIdleConnections)
	return visitor{t, n, scheme + n.OpsAddr(), &http.Client{Transport: transport, Timeout: 2 * patience}, http.Header{}}
}

// with returns a visitor who also sends a header.
func (v visitor) with(name, value string) visitor {
	v.header = v.header.Clone()
	v.header.Set(name, value)
	return v
}

// reply is the answer to a request.
type reply struct {
	t       *testing.T
	request string
	status  int
	header  http.Header
	text    string
}

// open sends a request such as "GET /livez". The body is a string, a value for JSON, or nil.
func (v visitor) open(request string, body any) (*http.Response, error) {
	method, path, _ := strings.Cut(request, " ")
	text, ok := body.(string)
	if !ok && body != nil {
		text = string(must(json.Marshal(body)))
	}
	r := must(http.NewRequestWithContext(v.t.Context(), method, v.origin+path, strings.NewReader(text)))
	if r.Header, r.Host = v.header.Clone(), cmp.Or(v.header.Get("Host"), r.Host); text != "" && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", "application/json")
	}
	return v.client.Do(r)
}

// raw is open with the whole answer, which it compares with the OpenAPI document.
func (v visitor) raw(request string, body any) reply {
	v.t.Helper()
	answer, err := v.open(request, body)
	if err != nil {
		v.t.Fatalf("%s: %v", request, err)
	}
	defer answer.Body.Close()
	text := must(io.ReadAll(answer.Body))
	name, err := contract().Check(answer, text)
	if v.node.served.Store(name, true); err != nil {
		v.t.Error(err)
	}
	return reply{v.t, request, answer.StatusCode, answer.Header, string(text)}
}

// ask sends a request such as "GET /status" to the API, and gives a slow machine time.
func (v visitor) ask(request string, body any) reply {
	v.t.Helper()
	if !strings.Contains(request, "timeout=") && !strings.Contains(request, "/session") {
		request += map[bool]string{false: "?", true: "&"}[strings.Contains(request, "?")] + "timeout=" + patience.String()
	}
	return v.raw(strings.Replace(request, " ", " "+prefix, 1), body)
}

// do is ask for a request that must succeed.
func (v visitor) do(request string, body any) reply {
	v.t.Helper()
	r := v.ask(request, body)
	if r.status != http.StatusOK {
		v.t.Fatalf("%s: %d %s", request, r.status, r.text)
	}
	return r
}

// at returns the JSON at a path such as "stores.0.name", or "" if the path does not exist. # is the length of a list.
func (r reply) at(path string) string {
	found := json.RawMessage(r.text)
	for key := range strings.SplitSeq(path, ".") {
		var members map[string]json.RawMessage
		var list []json.RawMessage
		switch i, err := strconv.Atoi(key); {
		case json.Unmarshal(found, &members) == nil:
			found = members[key]
		case json.Unmarshal(found, &list) != nil:
			return ""
		case key == "#":
			return strconv.Itoa(len(list))
		case err != nil || i >= len(list):
			return ""
		default:
			found = list[i]
		}
	}
	return string(found)
}

func (r reply) textAt(path string) string { return strings.Trim(r.at(path), `"`) }

// has checks pairs of a path and its JSON.
func (r reply) has(pairs ...string) reply {
	r.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := r.at(pairs[i]); got != pairs[i+1] {
			r.t.Errorf("%s: %s is %s, want %s; the answer is %.1000s", r.request, pairs[i], got, pairs[i+1], r.text)
		}
	}
	return r
}

// refused checks that the request was not done.
func (r reply) refused(status int, reason, says string) reply {
	r.t.Helper()
	if r.status != status || r.textAt("error.reason") != reason || r.textAt("error.outcome") != httpjson.NotDone || !strings.Contains(r.at("error.message"), says) {
		r.t.Errorf("%.200s: %d %.1000s; want %d, %s and %q", r.request, r.status, r.text, status, reason, says)
	}
	return r
}
