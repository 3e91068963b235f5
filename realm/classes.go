package realm

import (
	"fmt"
	"slices"
	"strings"
)

// Stores of different durability cannot share a log. So servers carry out a cluster whose stores
// have several storage classes as several clusters: its parts. All of them have its services. The
// first part has the name and the durability of the cluster. Documents have no parts:
// Split makes them, and the catalog of the realm records them.

// PartName returns the name of the part of a cluster that has a storage class other than that of
// the cluster.
func PartName(cluster string, class Durability) string { return cluster + "/" + class.String() }

// Class returns the storage class of a store of the cluster.
func (c *Cluster) Class(s *Store) Durability {
	if s.Durability == 0 {
		return c.Durability
	}
	return s.Durability
}

// Defined returns the name of the cluster in the document.
func (c *Cluster) Defined() string {
	if c.PartOf != "" {
		return c.PartOf
	}
	return c.Name
}

// Parts returns the clusters that are parts of the named cluster, the first one first. It is for
// realms that Split has returned.
func (r *Realm) Parts(cluster string) (parts []*Cluster) {
	for i := range r.Clusters {
		if r.Clusters[i].Defined() == cluster {
			parts = append(parts, &r.Clusters[i])
		}
	}
	return parts
}

// Request returns the name with which requests name only this part of a cluster. For the first of
// several parts, that is not its own name, because that one stands for the whole cluster.
func (r *Realm) Request(part *Cluster) string {
	if part.PartOf == "" && len(r.Parts(part.Name)) > 1 {
		return PartName(part.Name, part.Durability)
	}
	return part.Name
}

// Split returns the definition as servers carry it out: each storage class of a cluster is a
// cluster of its own. It returns r itself if no store has a class of its own. Problems that are
// found in the result have the places in r's document.
func (r *Realm) Split() *Realm {
	own := func(s Store) bool { return s.Durability != 0 }
	if !slices.ContainsFunc(r.Clusters, func(c Cluster) bool { return slices.ContainsFunc(c.Stores, own) }) {
		return r
	}
	out := *r
	out.Clusters = nil
	out.source.moved = map[string]string{}
	for i := range r.Clusters {
		was := &r.Clusters[i]
		out.addPart(i, was, was.Durability)
		for _, class := range []Durability{Sync, Async, Memory} {
			if class != was.Durability && slices.ContainsFunc(was.Stores, func(s Store) bool { return s.Durability == class }) {
				out.addPart(i, was, class)
			}
		}
	}
	return &out
}

// addPart adds the part of a cluster that has a storage class. index is that of the cluster in the
// document.
func (r *Realm) addPart(index int, of *Cluster, class Durability) {
	part, from, to := *of, fmt.Sprintf("clusters[%d]", index), fmt.Sprintf("clusters[%d]", len(r.Clusters))
	if class != of.Durability {
		part.Name, part.Durability, part.PartOf = PartName(of.Name, class), class, of.Name
	}
	part.Stores = nil
	r.source.moved[to] = from
	for i, s := range of.Stores {
		if of.Class(&s) != class {
			continue
		}
		r.source.moved[fmt.Sprintf("%s.stores[%d]", to, len(part.Stores))] = fmt.Sprintf("%s.stores[%d]", from, i)
		s.Durability = 0
		part.Stores = append(part.Stores, s)
	}
	r.Clusters = append(r.Clusters, part)
}

// joined reverses Split. A store has a durability only if it is not that of its cluster.
func (r *Realm) joined() *Realm {
	if !slices.ContainsFunc(r.Clusters, func(c Cluster) bool {
		return c.PartOf != "" || slices.ContainsFunc(c.Stores, func(s Store) bool { return s.Durability != 0 })
	}) {
		return r
	}
	parts := map[string][]Cluster{}
	for _, c := range r.Clusters {
		parts[c.PartOf] = append(parts[c.PartOf], c)
	}
	out := *r
	out.Clusters = nil
	for _, c := range parts[""] {
		stores := c.Stores
		c.Stores = nil
		for _, s := range stores {
			if s.Durability == c.Durability {
				s.Durability = 0
			}
			c.Stores = append(c.Stores, s)
		}
		for _, part := range parts[c.Name] {
			for _, s := range part.Stores {
				s.Durability = part.Durability
				c.Stores = append(c.Stores, s)
			}
		}
		out.Clusters = append(out.Clusters, c)
	}
	return &out
}

// original returns the path in the document for one in a realm that Split has returned.
func (s *source) original(path string) string {
	for end := len(path); end > 0 && len(s.moved) > 0; end = strings.LastIndexAny(path[:end], ".[") {
		if to, ok := s.moved[path[:end]]; ok {
			return to + path[end:]
		}
	}
	return path
}

// classes checks the storage classes of a cluster's stores. clusters are the names of the clusters
// so far.
func (c checker) classes(path string, cluster *Cluster, clusters *names) {
	named := map[Durability]bool{0: true, cluster.Durability: true}
	for i := range cluster.Stores {
		class, at := cluster.Stores[i].Durability, fmt.Sprintf("%s.stores[%d].durability", path, i)
		switch {
		case named[class]:
			continue
		case !known(uint8(class), durabilityWords):
			c.errorf(at, "%s; choose one of %s", class, list(durabilityWords))
		case cluster.Name != "":
			c.unique(clusters, at, PartName(cluster.Name, class))
		}
		named[class] = true
	}
}

// part checks a cluster that Split has made. at has the positions of the clusters.
func (c checker) part(path string, r *Realm, at map[string]int, cluster *Cluster) {
	if i, ok := at[cluster.PartOf]; !ok || r.Clusters[i].PartOf != "" || !slices.Equal(r.Clusters[i].Services, cluster.Services) || !slices.Equal(r.Clusters[i].Sites, cluster.Sites) {
		c.errorf(path, "is a part of cluster %q, which does not have the same services", cluster.PartOf)
	}
}
