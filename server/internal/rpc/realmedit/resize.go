package realmedit

import (
	"context"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// refusesResize returns a fault if a definition changes the services of a cluster, and a server does not know the level of the realm.
func (ed *Editor) refusesResize(ctx context.Context, v *catalog.View, next *realm.Realm) *fault.Fault {
	clusters := realm.Resizes(v.Realm, next)
	if len(clusters) == 0 {
		return nil
	}
	defined, hosts := clustersOf(next), map[string]bool{}
	for _, name := range clusters {
		for _, svc := range defined[name].Services {
			hosts[svc.Server] = true
		}
	}
	servers := map[uint64]string{}
	for _, srv := range v.Servers {
		if srv.Core || hosts[srv.Name] {
			servers[srv.ID] = srv.Name
		}
	}
	what := "a change of the services or the durability of cluster " + strings.Join(clusters, ", ")
	if f := ed.Peers.RefusesOlder(ctx, uint32(v.Level), servers, what); f != nil { // its replica would stop, and the change would never end
		return fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "%s", f.Text)
	}
	return nil
}
