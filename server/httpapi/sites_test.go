package httpapi

import (
	"testing"

	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

// siteRoutes need two sites, so only TestSites uses them with success.
var siteRoutes = []string{"listSites", "switchSite", "promoteSite", "releaseSite"}

func TestSites(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	core := ""
	nodes := start(t, 2, func(c *server.Config) {
		if core == "" {
			core = c.Name + "=" + c.ListenPeer
		}
		c.Core = core
	})
	east, west := nodes[0].visit(t, nil), nodes[1].visit(t, nil)
	east.do("GET /sites", nil).has("sites", "[]")
	east.do("POST /realm/apply", object{"document": `realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], standby: sync, stores: [{name: orders, endpoint: true}]}
`})
	protected := func() bool { return east.ask("GET /sites", nil).at("clusters.0.protected") == "true" }
	eventually(t, "the cluster is protected", protected)
	east.do("POST /sites/west/release", nil).has("clusters", `["main"]`)
	eventually(t, "the cluster is protected again", protected)
	east.ask("POST /sites/north/switch", nil).refused(404, "NO_SUCH_SITE", "north")
	east.do("POST /sites/west/switch", nil).has("clusters", `["main"]`, "core", `["s2"]`)
	eventually(t, "the east protects the cluster", protected)
	west.do("GET /status", nil).has("clusters.0.sites.active", `"west"`, "servers.0.site", `"east"`)

	nodes[1].kill()
	east.do("POST /sites/east/promote", nil).has("promoted", "false", "clusters.0.cluster", `"main"`)
	east.do("POST /sites/east/promote", object{"yes_lose_data": "shop", "release": true}).has("promoted", "true", "promotion", "1")
	east.do("GET /sites", nil).has("clusters.0.active", `"east"`, "sites.1.servers.0.answers", "false")
}
