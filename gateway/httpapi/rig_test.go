//go:build integration

package httpapi

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/gateway/console"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/meter"
)

type visitor = apitest.Visitor

var eventually = apitest.Eventually

// node is a server with the API and the console.
type node struct {
	*apitest.Node
	api *API
}

func open(prepared []*apitest.Node, change func(*server.Config)) (nodes []*node) {
	for _, p := range prepared {
		n := &node{Node: p}
		if change != nil {
			change(&n.Config)
		}
		n.Open(server.Network{Console: console.Handler(), API: func(g *server.Gateway) http.Handler {
			n.api = New(g, Options{Logger: n.Logger(), Version: server.Version})
			return n.api
		}})
		nodes = append(nodes, n)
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

// places returns how many requests the API works on.
func (n *node) places() int64 {
	used, _ := n.api.server.Meter().Places(meter.Administers)
	return used
}

// visit returns a visitor. config is nil for one without TLS.
func (n *node) visit(config *tls.Config) visitor {
	v := n.Visit(n.OpsAddr(), contract(), config)
	v.Prefix = prefix
	return v
}

// audited reports whether a line of the audit log of some server has all the texts.
func audited(nodes []*node, texts ...string) bool {
	return slices.ContainsFunc(nodes, func(n *node) bool { return n.Audited(texts...) })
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
