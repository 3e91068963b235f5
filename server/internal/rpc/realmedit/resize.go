package realmedit

import (
	"context"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// resizes reports whether a definition changes the services of a cluster. It returns a fault
// if it does, and a server does not support that yet.
func (ed *Editor) resizes(ctx context.Context, v *catalog.View, next *realm.Realm) (bool, *fault.Fault) {
	clusters := realm.Resizes(v.Realm, next)
	if len(clusters) == 0 {
		return false, nil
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
	if names := ed.Peers.Lacking(ctx, peers.FeatureResize, servers, peers.AskAlways); len(names) > 0 {
		return false, fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "the definition changes the services or the durability of cluster %s; that needs all servers, and these do not answer, or must be upgraded first: %s",
			strings.Join(clusters, ", "), strings.Join(names, ", "))
	}
	for _, name := range clusters {
		if f := ed.refusesMembers(ctx, v, v.Cluster(name), defined[name]); f != nil {
			return false, f
		}
	}
	return true, nil
}

// refusesMembers returns an error if the next definition of a cluster names a server that does not know the
// cluster's level. Its replica would stop, and the change would never end.
func (ed *Editor) refusesMembers(ctx context.Context, v *catalog.View, c *catalog.ClusterView, next *realm.Cluster) *fault.Fault {
	servers := map[uint64]string{}
	for _, svc := range next.Services {
		if srv, ok := v.Server(svc.Server); ok {
			servers[srv.ID] = srv.Name
		}
	}
	if len(ed.Peers.Lacking(ctx, peers.FeatureLevel(cluster.NewestLevel), servers, peers.AskAlways)) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for id := range c.ReplicaServers() {
		if held, _ := heldCall.Ask(asking, ed.Peers, id, []uint64{c.ID}); len(held) > 0 && held[0].Level > 0 {
			return ed.Peers.LackLevel(ctx, held[0].Level, servers, "a member of cluster "+c.Name)
		}
	}
	return nil
}
