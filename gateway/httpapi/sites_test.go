//go:build integration

package httpapi

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// siteRoutes need two sites, so only the tests of this file use them with success.
var siteRoutes = []string{"listSites", "switchSite", "promoteSite", "releaseSite"}

func TestSites(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testSites)
}

func testSites(t *testing.T) {
	core := ""
	nodes := start(t, 2, func(c *server.Config) {
		if core == "" {
			core = c.Name + "=" + c.ListenPeer
		}
		c.Core = core
	})
	east, west := nodes[0].visit(nil), nodes[1].visit(nil)
	east.Do("GET /sites", nil).Has("sites", "[]")
	east.Do("POST /realm/apply", object{"document": `realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], standby: sync, stores: [{name: orders, endpoint: true}]}
`})
	protected := func() bool { return east.Ask("GET /sites", nil).At("clusters.0.protected") == "true" }
	eventually(t, "the cluster is protected", protected)
	east.Do("POST /sites/west/release", nil).Has("clusters", `["main"]`)
	eventually(t, "the cluster is protected again", protected)
	east.Ask("POST /sites/north/switch", nil).Refused(404, "NO_SUCH_SITE", "north")
	east.Do("POST /sites/west/switch", nil).Has("clusters", `["main"]`, "core", `["s2"]`)
	eventually(t, "the east protects the cluster", protected)
	west.Do("GET /status", nil).Has("clusters.0.sites.active", `"west"`, "servers.0.site", `"east"`)

	nodes[1].Kill()
	east.Do("POST /sites/east/promote", nil).Has("promoted", "false", "clusters.0.cluster", `"main"`)
	east.Do("POST /sites/east/promote", object{"yes_lose_data": "shop", "release": true}).Has("promoted", "true", "promotion", "1")
	east.Do("GET /sites", nil).Has("clusters.0.active", `"east"`, "sites.1.servers.0.answers", "false")
}

// Server s3 is in a site, hosts no service, and is not a core server.
func TestOutsiderAnswersForSites(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testOutsiderAnswersForSites)
}

func testOutsiderAnswersForSites(t *testing.T) {
	nodes := start(t, 3, func(c *server.Config) { c.Core, _, _ = strings.Cut(c.Core, ",") })
	v := nodes[2].visit(nil)
	v.Do("POST /realm/apply", object{"document": `realm: shop
sites: [{name: east, servers: [s1, s3], core: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], standby: sync, services: [{name: e, server: s1}, {name: w, server: s2}], stores: [{name: orders, endpoint: true}]}
`})
	protected := func() bool { return v.Ask("GET /sites", nil).At("clusters.0.protected") == "true" }
	eventually(t, "the cluster is protected", protected)
	v.Do("POST /sites/west/release", nil).Has("clusters", `["main"]`)
	eventually(t, "the cluster is protected again", protected)
	v.Do("POST /sites/west/switch", nil).Has("clusters", `["main"]`)
	eventually(t, "the east protects the cluster", protected)
	nodes[1].Kill()
	v.Do("POST /sites/east/promote", object{"yes_lose_data": "shop", "release": true}).Has("promoted", "true")
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "in the east"}]}`)
	for _, name := range siteRoutes {
		if _, ok := nodes[2].Served.Load(name); !ok {
			t.Errorf("use the route %s in this test", name)
		}
	}
}
