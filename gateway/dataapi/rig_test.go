//go:build integration

package dataapi

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// object is a JSON object.
type object = map[string]any

type visitor = apitest.Visitor

var eventually = apitest.Eventually

// node is a server with the data API.
type node struct {
	*apitest.Node
	api *api
}

func open(prepared []*apitest.Node, change func(*server.Config)) (nodes []*node) {
	for _, p := range prepared {
		if p.Config.ListenHTTP = p.Reserve(); change != nil {
			change(&p.Config)
		}
		nodes = append(nodes, &node{Node: p})
	}
	for _, n := range nodes {
		n.Open(server.Network{DataAPI: func(host *inproc.Host, web inproc.Web) inproc.Gateway {
			n.api = Open(host, web).(*api)
			return n.api
		}})
	}
	return nodes
}

// start opens servers in the bubble of a test, and waits until they are ready. change may be nil.
func start(t *testing.T, count int, change func(*server.Config)) []*node {
	t.Helper()
	nodes := open(apitest.InMemory(t, count), change)
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

// single starts one server with the realm of shop. It returns a visitor of the endpoint orders.
func single(t *testing.T) (*node, visitor) {
	t.Helper()
	n := start(t, 1, nil)[0]
	n.Apply(shop(1))
	return n, n.visit(nil)
}

// awaitWaiting waits until so many requests wait at the server.
func (n *node) awaitWaiting(count int64) {
	n.T.Helper()
	eventually(n.T, fmt.Sprint(count, " requests wait"), func() bool { return n.places(meter.Polls)+n.places(meter.Watches) == count })
}

// places returns how many places the requests of a kind have.
func (n *node) places(k meter.Kind) int64 {
	used, _ := n.api.host.Meter().Places(k)
	return used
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

// visit returns a visitor. config is nil for one without TLS.
func (n *node) visit(config *tls.Config) visitor {
	v := n.Visit(n.HTTPAddr(), contract(), config)
	v.Transport.ForceAttemptHTTP2 = true
	return v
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
func take(v visitor, count int) (taken []leased) {
	v.T.Helper()
	eventually(v.T, fmt.Sprint(count, " messages are received"), func() bool {
		taken = append(taken, messagesOf(v.Do("POST "+kitchen+"/receive", object{"max": count - len(taken), "lease": "1h"}))...)
		return len(taken) == count
	})
	return taken
}

// messagesOf decodes the answer of a receive, which may have no other keys.
func messagesOf(r apitest.Answer) []leased {
	r.T.Helper()
	var answer received
	d := json.NewDecoder(strings.NewReader(r.Text))
	if d.DisallowUnknownFields(); d.Decode(&answer) != nil {
		r.T.Fatalf("%s: %d %.1000s", r.Request, r.Status, r.Text)
	}
	return answer.Messages
}

// stream is an open watch.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
	id    string // of the last event that had one
}

func openWatch(v visitor, path string) *stream {
	v.T.Helper()
	answer := must(v.Open(v.Prepare("GET "+path, nil)))
	v.T.Cleanup(func() { _ = answer.Body.Close() }) // the server may have ended it
	if answer.Header.Get("Content-Type") != "text/event-stream" {
		v.T.Fatalf("%s: %s", path, must(io.ReadAll(answer.Body)))
	}
	return &stream{t: v.T, lines: bufio.NewScanner(answer.Body)}
}

// expect reads events, each given as its name and then its key or the reason of its error.
func (s *stream) expect(events ...string) {
	s.t.Helper()
	for _, want := range events {
		var name string
		var data apitest.Answer
		for s.lines.Scan() && (s.lines.Text() != "" || name == "") {
			switch field, value, _ := strings.Cut(s.lines.Text(), ":"); field {
			case "event":
				name = strings.TrimSpace(value)
			case "id":
				s.id = strings.TrimSpace(value)
			case "data":
				data.Text = value
			}
		}
		if got := strings.TrimSpace(name + " " + data.TextAt("key") + data.TextAt("error.reason")); got != want {
			s.t.Fatalf("the event is %q with %s, want %q", got, data.Text, want)
		}
	}
}
