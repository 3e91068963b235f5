package realm

import (
	"fmt"
	"slices"
)

// Copy is a service that gets a new replica, which copies the data of its cluster.
type Copy struct {
	Path    string // of the service, as in a [Change]
	Cluster string // or a part of it
	Service string
	Server  string // that gets the copy
}

// Copies returns the services of existing clusters that need a new replica when new
// replaces old: those that are new, get another server, or get another durability. Each
// durability mode has a log of its own. A service that becomes a read replica gets one, too, unless
// its cluster has sites; a read replica that gets a vote keeps its own, unless that is in memory.
func Copies(old, new *Realm) (copies []Copy) {
	replaced(old, new, func(o, n *Cluster) {
		for _, s := range n.Services {
			if !KeepsReplica(o, n, &s) {
				copies = append(copies, Copy{clusterPath(n.Defined()) + "." + byName("services", s.Name), n.Name, s.Name, s.Server})
			}
		}
	})
	return copies
}

// KeepsReplica reports whether a service of new continues with the replica that it has in old.
func KeepsReplica(old, new *Cluster, s *Service) bool {
	i := indexOf(old.Services, s.Name)
	if i < 0 {
		return false
	}
	was := &old.Services[i]
	return was.Server == s.Server && old.DurabilityOf(was) == new.DurabilityOf(s) && (was.Reader || !s.Reader || len(old.Sites) > 0)
}

// Resizes returns the names of the clusters that get or lose a replica or a vote when new
// replaces old.
func Resizes(old, new *Realm) (clusters []string) {
	copies := map[string]bool{}
	for _, c := range Copies(old, new) {
		copies[c.Cluster] = true
	}
	replaced(old, new, func(o, n *Cluster) {
		if copies[n.Name] || len(o.Services) != len(n.Services) || slices.ContainsFunc(n.Services, func(s Service) bool {
			return s.Reader != o.Services[indexOf(o.Services, s.Name)].Reader
		}) {
			clusters = append(clusters, n.Name)
		}
	})
	return clusters
}

// CheckDurability returns a warning for each existing cluster that gets another durability. It
// says what that means for clients meanwhile.
func CheckDurability(old, new *Realm) []Problem {
	c, at := newCollector(new.source), positions(new.Clusters)
	replaced(old, new, func(o, n *Cluster) {
		if o.Durability != n.Durability {
			c.warnf(fmt.Sprintf("clusters[%d].durability", at[n.Name]),
				"changes from %v to %v while clients work: every service copies the data of cluster %q into a log of the new mode; until the last has done so, receipts name %v",
				o.Durability, n.Durability, n.Name, min(o.Durability, n.Durability))
		}
	})
	return c.sorted()
}

// replaced calls f with the clusters that are in both definitions. old may be nil.
func replaced(old, new *Realm, f func(old, new *Cluster)) {
	if old == nil {
		return
	}
	pairs(old.Clusters, new.Clusters, func(o, n *Cluster) {
		if o != nil && n != nil {
			f(o, n)
		}
	})
}
