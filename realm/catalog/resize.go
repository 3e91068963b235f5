package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// A definition may give a cluster more, fewer or other services, or move them to other
// servers. Then the new services get replica ids, and the group takes them in while it runs.
// The services that it is to lose stay in the cluster's page until it has done so.
//
// Each durability mode has a log of its own. So a definition with another durability gives
// every service a new replica id on its server, as if the service were new there.

// Resized says that the group of a cluster has exactly the services of a revision.
type Resized struct{ Cluster, Revision uint64 }

// Encode returns the command for the log.
func (c Resized) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Resized{Resized: &statepb.CatalogResized{Cluster: c.Cluster, Revision: c.Revision}}})
}

func (m *Machine) resized(c *statepb.CatalogResized) Result {
	page := m.clusterByID(c.GetCluster())
	if page == nil || page.GetResizing() != c.GetRevision() {
		return m.result(OK, "") // a newer definition changed the services again
	}
	page.Resizing, page.Leaving, page.Switching = 0, nil, false
	m.put(clusterKey(page.GetId()), page)
	m.followCore()
	return m.result(OK, "")
}

// checkReplicas returns r, or a refusal if a cluster has no replica ids left for its new
// services.
func (m *Machine) checkReplicas(next *realm.Realm, r Result) Result {
	for _, page := range m.clusters {
		if c := next.Cluster(page.GetName()); c != nil && page.GetLastReplica()+uint64(len(c.Services)) > MaxReplica {
			return Result{Code: Refused, Detail: fmt.Sprintf("cluster %q has no replica ids left; define a cluster with another name in its place", page.GetName())}
		}
	}
	return r
}

// begun reports whether the group of a cluster may have begun: it does not before all its
// replicas are claimed.
func begun(claims []*statepb.CatalogClaimed, replicas []*statepb.CatalogReplica) bool {
	return !slices.ContainsFunc(replicas, func(r *statepb.CatalogReplica) bool {
		return !slices.ContainsFunc(claims, func(c *statepb.CatalogClaimed) bool { return c.GetReplica() == r.GetId() })
	})
}

// moveServices gives new replica ids to the services that existing clusters did not have
// before, or had on another server or with another durability. sites are those of before, by index.
func (m *Machine) moveServices(before *realm.Realm, sites []realm.Location) {
	for _, page := range m.clusters {
		was, now := before.Cluster(page.GetName()), m.current.Cluster(page.GetName())
		if now == nil || !slices.Contains(realm.Resizes(before, m.current), page.GetName()) {
			continue
		}
		old := page.GetReplicas()
		page.Replicas = nil
		if page.GetBeginning() == nil && !begun(page.GetClaims(), old) {
			// Nobody knows the group, and the copies that exist name the old services as its
			// first voters. So all of them begin with new ones.
			m.seatAll(page, now)
			continue
		}
		for _, s := range now.Services {
			i := slices.IndexFunc(old, func(r *statepb.CatalogReplica) bool { return r.GetService() == s.Name })
			if i >= 0 && realm.KeepsReplica(was, now, &s) {
				page.Replicas = append(page.Replicas, old[i])
				old = slices.Delete(old, i, i+1)
				continue
			}
			page.Replicas = append(page.Replicas, &statepb.CatalogReplica{Service: s.Name, Id: newSeat(page, true)})
		}
		for _, r := range old {
			page.Claims = slices.DeleteFunc(page.GetClaims(), func(c *statepb.CatalogClaimed) bool { return c.GetReplica() == r.GetId() })
			s := service(was, r.GetService())
			leaving := &statepb.CatalogLeaving{Service: s.Name, Id: r.GetId(), Server: s.Server, Durability: uint32(was.DurabilityOf(s)), Reader: s.Durability != 0}
			if len(was.Sites) > 0 && !s.Reader {
				leaving.Site = uint32(1 + slices.IndexFunc(sites, func(l realm.Location) bool { return slices.Contains(l.Servers, s.Server) }))
			}
			page.Leaving = append(page.Leaving, leaving)
		}
		page.Resizing = m.meta.GetRevision()
		// number writes the page.
	}
}
