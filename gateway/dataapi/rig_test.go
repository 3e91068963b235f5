package dataapi

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
)

func TestMain(m *testing.M) {
	testtier.Overlap()
	goleak.VerifyTestMain(m)
}

// patience bounds every wait of a test.
const patience = 2 * time.Minute

type object = map[string]any

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick, end := time.NewTicker(5*time.Millisecond), time.After(patience)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-end:
			t.Fatalf("still waiting until %s", what)
		}
	}
}

// node is a server with the data API.
type node struct {
	*server.Server
	t      *testing.T
	config server.Config
	api    *api
}

// open opens the servers s1, s2 and so on. change may be nil.
func open(t *testing.T, count int, change func(*server.Config)) []*node {
	t.Helper()
	nodes, listeners := make([]*node, count), map[string]net.Listener{}
	var core []string
	for i := range nodes {
		n := &node{t: t, config: server.Config{Name: fmt.Sprint("s", i+1), Data: t.TempDir()}}
		for _, address := range []*string{&n.config.ListenClient, &n.config.ListenPeer, &n.config.ListenOps, &n.config.ListenHTTP} {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			*address, listeners[l.Addr().String()] = l.Addr().String(), l
		}
		nodes[i], core = n, append(core, n.config.Name+"="+n.config.ListenPeer)
	}
	for _, n := range nodes {
		if n.config.Core = strings.Join(core, ","); change != nil {
			change(&n.config)
		}
		n.Server = must(server.OpenOn(t.Context(), server.Network{
			Listen: func(address string) (net.Listener, error) { return listeners[address], nil },
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				if listeners[address] == nil {
					return nil, net.ErrClosed // that server does not exist
				}
				return new(net.Dialer).DialContext(ctx, "tcp", address)
			},
			DataAPI: func(host *inproc.Host, web inproc.Web) inproc.Gateway {
				n.api = Open(host, web).(*api)
				return n.api
			},
		}, n.config, slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))))
		t.Cleanup(n.kill)
	}
	return nodes
}

// start is open for servers that become ready.
func start(t *testing.T, count int, change func(*server.Config)) []*node {
	t.Helper()
	nodes := open(t, count, change)
	for _, n := range nodes {
		eventually(t, n.config.Name+" is ready", n.Ready)
	}
	return nodes
}

// single starts one server with the realm of shop. It returns a visitor of the endpoint orders.
func single(t *testing.T) (*node, visitor) {
	t.Helper()
	n := start(t, 1, nil)[0]
	n.apply(shop(1))
	return n, n.visit(nil)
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

func (n *node) apply(definition string, options ...client.Option) {
	must(n.connect(options...).Admin().ApplyRealm(n.t.Context(), []byte(definition), "realm.yaml"))
}

func (r *room) inUse() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.used
}

// awaitWaiting waits until so many requests wait at the server.
func (n *node) awaitWaiting(count int64) {
	n.t.Helper()
	eventually(n.t, fmt.Sprint(count, " requests wait"), func() bool { return n.api.waiting.inUse() == count })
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
    durability: async
    services: [` + strings.Join(services, ", ") + `]
    stores:
      - name: orders
        retention: {time: 1h}
        durables: [{name: kitchen, type: shared, dead_letter: failed}]
      - {name: bills, max_message_size: 1KiB}
      - name: failed
endpoints:
  - {name: orders, store: orders, templates: [ftl.standard.template, ftl.shared.template]}
  - {name: bills, store: bills, templates: [ftl.map.template]}
`
}

// Paths in the realm of shop.
const (
	orders  = "/v1/endpoints/orders"
	bills   = "/v1/endpoints/bills"
	kitchen = orders + "/durables/kitchen"
	seats   = bills + "/maps/seats"
)

// visitor sends requests to one server.
type visitor struct {
	t      *testing.T
	ctx    context.Context
	origin string
	client *http.Client
	header http.Header
}

// visit returns a visitor. config is nil for one without TLS.
func (n *node) visit(config *tls.Config) visitor {
	scheme := "http://"
	if config != nil {
		scheme = "https://"
	}
	transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, ExpectContinueTimeout: patience, MaxIdleConnsPerHost: 64}
	n.t.Cleanup(transport.CloseIdleConnections)
	return visitor{n.t, n.t.Context(), scheme + n.HTTPAddr(), &http.Client{Transport: transport, Timeout: 2 * patience}, http.Header{}}
}

// with returns a visitor who also sends headers, given as pairs of name and value.
func (v visitor) with(pairs ...string) visitor {
	v.header = v.header.Clone()
	for i := 0; i < len(pairs); i += 2 {
		v.header.Set(pairs[i], pairs[i+1])
	}
	return v
}

// prepare returns a request such as "GET /livez". The body is a string, a reader, a value for JSON, or nil.
func (v visitor) prepare(request string, body any) *http.Request {
	method, path, _ := strings.Cut(request, " ")
	if _, query, _ := strings.Cut(path, "?"); strings.HasPrefix(path, "/v1/") && !strings.Contains(query, "timeout=") {
		path += map[bool]string{true: "?", false: "&"}[query == ""] + "timeout=1m" // for a slow machine
	}
	var reader io.Reader
	switch body := body.(type) {
	case nil:
	case string:
		reader = strings.NewReader(body)
	case io.Reader:
		reader = body
	default:
		reader = strings.NewReader(string(must(json.Marshal(body))))
	}
	r := must(http.NewRequestWithContext(v.ctx, method, v.origin+path, reader))
	if r.Header, r.Host = v.header.Clone(), cmp.Or(v.header.Get("Host"), r.Host); body != nil && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", jsonType)
	}
	return r
}

// result is the answer to a request. Its status is 0 if none came.
type result struct {
	t       *testing.T
	request string
	route   string // its name, after a success
	status  int
	proto   int
	header  http.Header
	text    string
}

// send also compares the request and its answer with the OpenAPI document.
func (v visitor) send(r *http.Request) result {
	got := result{t: v.t, request: r.Method + " " + r.URL.Path}
	answer, err := v.client.Do(r)
	if err != nil {
		got.text = err.Error()
		return got
	}
	defer func() { _ = answer.Body.Close() }() // it is read
	got.status, got.proto, got.header, got.text = answer.StatusCode, answer.ProtoMajor, answer.Header, string(must(io.ReadAll(answer.Body)))
	if got.route, err = contract().Check(answer, []byte(got.text)); err != nil {
		v.t.Error(err)
	}
	return got
}

func (v visitor) ask(request string, body any) result { return v.send(v.prepare(request, body)) }

// later is ask on another goroutine.
func (v visitor) later(request string, body any) <-chan result {
	answer := make(chan result, 1)
	go func() { answer <- v.ask(request, body) }()
	return answer
}

// do is ask for a request that must succeed.
func (v visitor) do(request string, body any) result {
	v.t.Helper()
	r := v.ask(request, body)
	if r.status != http.StatusOK {
		v.t.Fatalf("%s: %d %.1000s", request, r.status, r.text)
	}
	return r
}

// bodies returns the parameters that publish some texts.
func bodies(texts ...string) object {
	var list []object
	for _, text := range texts {
		list = append(list, object{"body": text})
	}
	return object{"messages": list}
}

// take receives from kitchen until it has some messages. It returns them.
func (v visitor) take(count int) (taken []leased) {
	v.t.Helper()
	eventually(v.t, fmt.Sprint(count, " messages are received"), func() bool {
		taken = append(taken, v.do("POST "+kitchen+"/receive", object{"max": count - len(taken), "lease": "1h"}).received().Messages...)
		return len(taken) == count
	})
	return taken
}

// received decodes the answer of a receive, which may have no other keys.
func (r result) received() (answer received) {
	r.t.Helper()
	d := json.NewDecoder(strings.NewReader(r.text))
	if d.DisallowUnknownFields(); d.Decode(&answer) != nil {
		r.t.Fatalf("%s: %d %.1000s", r.request, r.status, r.text)
	}
	return answer
}

// at returns the JSON at a path such as "ids.0", or "" if the path does not exist. # is the length of a list.
func (r result) at(path string) string {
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

func (r result) textAt(path string) string { return strings.Trim(r.at(path), `"`) }

// has checks pairs of a path and its JSON.
func (r result) has(pairs ...string) result {
	r.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := r.at(pairs[i]); got != pairs[i+1] {
			r.t.Errorf("%s: %s is %s, want %s; the answer is %.1000s", r.request, pairs[i], got, pairs[i+1], r.text)
		}
	}
	return r
}

// refused checks that the request was not done.
func (r result) refused(status int, reason, says string) result {
	r.t.Helper()
	if r.status != status || r.textAt("error.reason") != reason || r.textAt("error.outcome") != httpjson.NotDone || !strings.Contains(r.at("error.message"), says) {
		r.t.Errorf("%.200s: %d %.1000s; want %d, %s and %q", r.request, r.status, r.text, status, reason, says)
	}
	return r
}

// stream is an open watch.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
	id    string // of the last event that had one
}

func (v visitor) watch(path string) *stream {
	v.t.Helper()
	answer := must(v.client.Do(v.prepare("GET "+path, nil)))
	v.t.Cleanup(func() { _ = answer.Body.Close() }) // the server may have ended it
	if answer.Header.Get("Content-Type") != "text/event-stream" {
		v.t.Fatalf("%s: %s", path, must(io.ReadAll(answer.Body)))
	}
	return &stream{t: v.t, lines: bufio.NewScanner(answer.Body)}
}

// expect reads events, each given as its name and then its key or the reason of its error.
func (s *stream) expect(events ...string) {
	s.t.Helper()
	for _, want := range events {
		var name string
		data := result{}
		for s.lines.Scan() && (s.lines.Text() != "" || name == "") {
			switch field, value, _ := strings.Cut(s.lines.Text(), ":"); field {
			case "event":
				name = strings.TrimSpace(value)
			case "id":
				s.id = strings.TrimSpace(value)
			case "data":
				data.text = value
			}
		}
		if got := strings.TrimSpace(name + " " + data.textAt("key") + data.textAt("error.reason")); got != want {
			s.t.Fatalf("the event is %q with %s, want %q", got, data.text, want)
		}
	}
}
