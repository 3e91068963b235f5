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
	page.Resizing, page.Leaving = 0, nil
	m.put(clusterKey(page.GetId()), page)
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
// before, or had on another server or with another durability.
func (m *Machine) moveServices(before *realm.Realm) {
	for _, page := range m.clusters {
		was, now := before.Cluster(page.GetName()), m.current.Cluster(page.GetName())
		if now == nil || !slices.Contains(realm.Resizes(before, m.current), page.GetName()) {
			continue
		}
		old := page.GetReplicas()
		page.Replicas = nil
		if !begun(page.GetClaims(), old) {
			// Nobody knows the group, and the copies that exist name the old services as its
			// first voters. So all of them begin with new ones.
			page.Claims = nil
			for _, s := range now.Services {
				page.LastReplica++
				page.Replicas = append(page.Replicas, &statepb.CatalogReplica{Service: s.Name, Id: page.GetLastReplica()})
				claimReader(page, &s)
			}
			continue
		}
		for _, s := range now.Services {
			i := slices.IndexFunc(old, func(r *statepb.CatalogReplica) bool { return r.GetService() == s.Name })
			if o := service(was, s.Name); i >= 0 && o.Server == s.Server && was.DurabilityOf(o) == now.DurabilityOf(&s) && (o.Reader || !s.Reader) {
				page.Replicas = append(page.Replicas, old[i])
				old = slices.Delete(old, i, i+1)
				continue
			}
			page.LastReplica++
			page.Replicas = append(page.Replicas, &statepb.CatalogReplica{Service: s.Name, Id: page.GetLastReplica()})
			page.Claims = append(page.Claims, &statepb.CatalogClaimed{Replica: page.GetLastReplica(), Tag: nobody})
		}
		for _, r := range old {
			page.Claims = slices.DeleteFunc(page.GetClaims(), func(c *statepb.CatalogClaimed) bool { return c.GetReplica() == r.GetId() })
			s := service(was, r.GetService())
			page.Leaving = append(page.Leaving, &statepb.CatalogLeaving{
				Service: s.Name, Id: r.GetId(), Server: s.Server, Durability: uint32(was.DurabilityOf(s)), Reader: s.Durability != 0,
			})
		}
		page.Resizing = m.meta.GetRevision()
		// number writes the page.
	}
}
