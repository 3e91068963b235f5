package httpapi

import (
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// siteRoutes need two sites, so only TestSites uses them with success.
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
