//go:build integration

package amqpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// tool is a program that uses the API of one server.
type tool struct {
	*apitest.Node
	header http.Header // it may have Host
	source netip.Addr  // on the network in memory; zero is loopback
}

// onServers runs a test in a bubble, on a realm with the virtual hosts / and a/b.
func onServers(t *testing.T, count int, test func(*testing.T, []tool)) {
	onConfigured(t, count, func(*server.Config) {}, test)
}

func onConfigured(t *testing.T, count int, configure func(*server.Config), test func(*testing.T, []tool)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		var tools []tool
		for _, n := range apitest.InMemory(t, count) {
			n.Config.ListenAMQP, n.Config.ListenAMQPAPI = n.Reserve(), n.Reserve()
			configure(&n.Config)
			tools = append(tools, tool{Node: n, header: http.Header{}})
		}
		for _, n := range tools {
			n.Open(server.Network{AMQP: amqp.Open, AMQPAPI: Open})
		}
		for _, n := range tools {
			n.AwaitReady()
		}
		tools[0].Apply(shop(count))
		for _, n := range tools {
			n.await("GET /aliveness-test/a%2Fb", 200)
			n.await("GET /aliveness-test/%2F", 200)
		}
		test(t, tools)
	})
}

func onOne(t *testing.T, test func(*testing.T, tool)) {
	onServers(t, 1, func(t *testing.T, tools []tool) { test(t, tools[0]) })
}

func shop(servers int) string {
	var services []string
	for i := 1; i <= servers; i++ {
		services = append(services, fmt.Sprintf("{name: main-%d, server: s%d}", i, i))
	}
	return "realm: shop\nclusters: [{name: main, durability: async, services: [" + strings.Join(services, ", ") + "], stores: [{name: notes}]}]\n" +
		"amqp: {vhosts: [{name: /, cluster: main}, {name: a/b, cluster: main}]}\n"
}

func (n tool) with(name, value string) tool {
	n.header = n.header.Clone()
	n.header.Set(name, value)
	return n
}

func (n tool) from(ip string) tool {
	n.source = netip.MustParseAddr(ip)
	return n
}

// ask sends a request such as "GET /queues", and returns the answer as compact JSON.
func (n tool) ask(request, body string) (status int, answer string) {
	n.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequestWithContext(n.T.Context(), method, "http://"+n.AMQPAPIAddr()+"/api"+path, strings.NewReader(body)))
	r.Header, r.Host = n.header, n.header.Get("Host")
	web := &http.Transport{DialContext: n.Network().Host("test").From(n.source).DialContext}
	defer web.CloseIdleConnections()
	response := must(web.RoundTrip(r))
	defer response.Body.Close()
	text := must(io.ReadAll(response.Body))
	var compact bytes.Buffer
	if len(text) > 0 && json.Compact(&compact, text) != nil {
		n.T.Fatalf("%s: the answer is no JSON: %.500s", request, text)
	}
	return response.StatusCode, compact.String()
}

// expect checks the status of an answer, and that it has some texts.
func (n tool) expect(request, body string, want int, texts ...string) string {
	n.T.Helper()
	status, answer := n.ask(request, body)
	if status != want || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(answer, text) }) {
		n.T.Fatalf("%.200s: got %d %.2000s, want %d with %q", request, status, answer, want, texts)
	}
	return answer
}

// shows checks a whole answer.
func (n tool) shows(path, want string) {
	n.T.Helper()
	if got := n.expect("GET "+path, "", 200); got != want {
		n.T.Errorf("%s: got %s, want %s", path, got, want)
	}
}

func (n tool) await(request string, want int) {
	n.T.Helper()
	apitest.Eventually(n.T, fmt.Sprint(request, " gives ", want), func() bool {
		status, _ := n.ask(request, "")
		return status == want
	})
}

// first returns a text in the first row of a list.
func (n tool) first(path, key string) string {
	n.T.Helper()
	var rows []map[string]any
	if err := json.Unmarshal([]byte(n.expect("GET "+path, "", 200, key)), &rows); err != nil {
		n.T.Fatal(err)
	}
	return rows[0][key].(string)
}

// fill declares a queue of the virtual host /, and publishes to it.
func (n tool) fill(name string, bodies ...string) {
	n.T.Helper()
	n.ask("PUT /queues/%2F/"+name, "{}")
	for _, text := range bodies {
		n.expect("POST /exchanges/%2F/amq.default/publish", fmt.Sprintf(`{"routing_key":%q,"payload":%q}`, name, text), 200, `"routed":true`)
	}
}

// program connects to the gateway.
func (n tool) program() *amqp091.Connection {
	dial := func(_, address string) (net.Conn, error) { return n.Dial(n.T.Context(), address) }
	c := must(amqp091.DialConfig("amqp://guest:guest@"+n.AMQPAddr(), amqp091.Config{Dial: dial}))
	n.T.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	return c
}

// pass lets the time of the bubble pass.
func pass(d time.Duration) { time.Sleep(d) }
