package guard

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
)

func TestAdministratorDeclaresOnlyInItsVirtualHosts(t *testing.T) {
	v := &catalog.View{Endpoints: map[string]catalog.EndpointView{}, Realm: must(realm.Parse("f", []byte(`realm: shop
clusters:
  - {name: main, services: [{name: m, server: s1}], stores: [{name: orders}]}
  - {name: other, services: [{name: o, server: s1}]}
amqp: {vhosts: [{name: /, cluster: main}, {name: far, cluster: other}]}
security: {users: [{name: root, allow: [{may: [write-realm]}, {may: [administer], clusters: [main]}]}]}
`)))}
	root := access.Principal{Subject: realm.Subject{Name: "root"}, Method: access.Password}
	for endpoint, cluster := range map[string]string{"amqp": "main", "amqp.far": "other", "orders": "main"} {
		var e catalog.EndpointView
		e.Name, e.Store, e.Cluster = endpoint, endpoint, cluster
		v.Endpoints[endpoint] = e
		for call, declares := range map[string]bool{"EnsureDurable": true, "ChangeDurable": true, "Unsubscribe": false, "UnsubscribeOnce": false} {
			n := methods["/perdure.v1.Admin/"+call].rule(v, &perdurepb.ResolveRequest{Endpoint: endpoint})
			if f := permit(v, root, n); (f == nil) != (declares && endpoint == "amqp") {
				t.Errorf("%s on %s: %v", call, endpoint, f)
			}
		}
	}
}
