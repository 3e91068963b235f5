package catalog

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/realm"
)

// WholeName returns the name of the cluster in the definition that a request names, in whole or in
// part.
func (v *View) WholeName(name string) string {
	if c := v.ClusterOrPart(name); c != nil {
		return c.Defined()
	}
	return name
}

// ClusterOrPart finds a cluster, also if the name is that of its first part.
func (v *View) ClusterOrPart(name string) *ClusterView {
	if v == nil {
		return nil
	}
	if c := v.Cluster(name); c != nil {
		return c
	}
	if at := strings.LastIndexByte(name, '/'); at > 0 {
		// While the durability changes, the status shows the weaker one.
		if parts := v.Parts(name[:at]); len(parts) > 1 && (name == v.FirstPart(parts[0]) || name == realm.PartName(parts[0].Name, parts[0].Durability)) {
			return parts[0]
		}
	}
	return nil
}

// FirstPart returns the name with which requests name only the first part of a cluster.
func (v *View) FirstPart(c *ClusterView) string {
	return realm.PartName(c.Name, v.Realm.Cluster(c.Name).Durability)
}

// OtherParts returns the names of the other parts of a cluster, if a request names all of it.
func (v *View) OtherParts(cluster string) (names []string) {
	if v != nil {
		for _, c := range v.Parts(cluster) {
			if c.Name != cluster {
				names = append(names, c.Name)
			}
		}
	}
	return names
}

// StoreNamed finds a store. Names of stores are unique in the realm.
func (v *View) StoreNamed(name string) (*ClusterView, *StoreView) {
	for i := range v.Clusters {
		if s := v.Clusters[i].StoreByName(name); s != nil {
			return &v.Clusters[i], s
		}
	}
	return nil, nil
}

// EndpointObject returns an endpoint as the object of a permission.
func (v *View) EndpointObject(name string) realm.Object {
	e := v.Endpoints[name]
	return realm.Object{Endpoint: name, Store: e.Store, Cluster: v.WholeName(e.Cluster)}
}

// GroupServers returns the servers of all replicas of the realm group.
func (v *View) GroupServers() map[uint64]string {
	servers := map[uint64]string{}
	for _, c := range slices.Concat(v.Core, v.CoreLeaving) {
		servers[c.Server] = c.Name
	}
	return servers
}

// Servers returns the servers of a cluster's services. It leaves out a standby whose server has never run, because the
// cluster must work without it. Only a release that knows sites can register there.
func (c *ClusterView) Servers() map[uint64]string {
	servers := make(map[uint64]string, len(c.Services))
	for _, s := range c.Present() {
		if !s.Standby || s.ServerID != 0 {
			servers[s.ServerID] = s.ServerName
		}
	}
	return servers
}

// ReplicaServers returns the servers of all replicas of a cluster, also of those that leave it.
func (c *ClusterView) ReplicaServers() map[uint64]string {
	servers := c.Servers()
	for _, s := range c.Leaving {
		servers[s.ServerID] = s.ServerName
	}
	return servers
}

// ServiceNames returns the names of the services of the newest definition.
func (c *ClusterView) ServiceNames() []string {
	services := c.Present()
	names := make([]string, len(services))
	for i, svc := range services {
		names[i] = svc.Name
	}
	return names
}

// Preference is the weight of a service among those that may lead. A preferred service
// comes before all others.
func (svc *ServiceView) Preference() int {
	if svc.Prefer {
		return realm.MaxWeight + 1
	}
	return svc.Weight
}

// Preferred returns the preferred service of a cluster, or nil.
func (c *ClusterView) Preferred() *ServiceView {
	if i := slices.IndexFunc(c.Services, func(svc ServiceView) bool { return svc.Prefer }); i >= 0 {
		return &c.Services[i]
	}
	return nil
}

// Seats returns the seats of some services.
func Seats(services []ServiceView) []uint64 {
	seats := make([]uint64, len(services))
	for i, svc := range services {
		seats[i] = svc.ReplicaID
	}
	return seats
}

// Stays reports whether a cluster has a seat according to its newest definition.
func (c *ClusterView) Stays(seat uint64) bool {
	return slices.Contains(Seats(c.Present()), seat)
}

// Votes reports whether a seat has a vote according to the newest definition.
func (c *ClusterView) Votes(seat uint64) bool {
	return slices.Contains(Seats(c.Services), seat)
}

// Emptied reports whether a cluster is a part whose last store has moved to another part. The next
// definition deletes it.
func (c *ClusterView) Emptied() bool { return c.PartOf != "" && len(c.Stores) == 0 }
