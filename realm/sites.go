package realm

import (
	"fmt"
	"slices"
)

const (
	// defaultStandbyLog is the default of [Cluster.StandbyLog], in bytes.
	defaultStandbyLog = 1 << 30
	// maxSiteServers bounds the servers of a site, because each service is looked up among them.
	maxSiteServers = 256
)

// Location is an item of the key sites: servers that can run the realm without those of the other site.
type Location struct {
	Name    string
	Servers []string
	Core    []string // 1, 3, 5 or 7 of Servers; none: all of them
}

// CoreServers returns the servers that keep the realm while the site is the active one.
func (l *Location) CoreServers() []string {
	if len(l.Core) > 0 {
		return l.Core
	}
	return l.Servers
}

// shares reports whether two sites have a server in common.
func (l *Location) shares(other *Location) bool {
	return len(lacking(l.Servers, other.Servers)) < len(other.Servers)
}

// SiteNamed returns the site of that name, or nil.
func (r *Realm) SiteNamed(name string) *Location {
	if i := indexOf(r.Sites, name); i >= 0 {
		return &r.Sites[i]
	}
	return nil
}

// SiteOf returns the name of a server's site, or "" if the server is in none.
func (r *Realm) SiteOf(server string) string {
	for i := range r.Sites {
		if slices.Contains(r.Sites[i].Servers, server) {
			return r.Sites[i].Name
		}
	}
	return ""
}

// Successors returns the sites of new in the order of those that they continue. A site continues the one of its
// name, or else the one with which it shares a server. Each list has two sites, or none.
func Successors(old, new []Location) []Location {
	if len(old) == 0 || len(new) == 0 {
		return new
	}
	for _, same := range []func(a, b *Location) bool{func(a, b *Location) bool { return a.Name == b.Name }, (*Location).shares} {
		switch {
		case same(&old[0], &new[0]) || same(&old[1], &new[1]):
			return new
		case same(&old[0], &new[1]) || same(&old[1], &new[0]):
			return []Location{new[1], new[0]}
		}
	}
	return new
}

// Home returns the site of r that has all services with a vote of a cluster, or "" if there is none. The
// cluster may be of another definition.
func (r *Realm) Home(c *Cluster) (site string) {
	for i, server := range voters(c.Services) {
		if at := r.SiteOf(server); i == 0 {
			site = at
		} else if at != site {
			return ""
		}
	}
	return site
}

// Standing is what the state of a realm says about a cluster, beyond its definition.
type Standing struct {
	Active    string // its active site; "" if it has no sites
	Resizing  bool   // it does not have the services of its definition yet
	Switching bool   // its votes move to the active site
	Beginning bool   // it has not finished a promotion
}

// CheckSites returns the problems of a change from old to new that concern sites. Only a switch or a promotion
// moves the votes of a cluster to the other site, so a definition that would do that is an error. old may be nil.
func CheckSites(old, new *Realm, standing func(cluster string) Standing) []Problem {
	if old == nil || len(old.Sites)+len(new.Sites) == 0 {
		return nil
	}
	c := siteChange{collector: newCollector(new.source), old: old, new: new, next: map[string]*Location{}}
	if len(old.Sites) > 0 {
		for i, site := range Successors(old.Sites, new.Sites) {
			c.next[old.Sites[i].Name] = &site
		}
	}
	c.servers()
	resizes, at := Resizes(old, new), positions(new.Clusters)
	replaced(old, new, func(o, n *Cluster) {
		if len(o.Sites)+len(n.Sites) > 0 {
			c.cluster(fmt.Sprintf("clusters[%d]", at[n.Name]), o, n, standing(n.Name), slices.Contains(resizes, n.Name))
		}
	})
	return c.sorted()
}

// siteChange checks what a definition does to the sites of a realm.
type siteChange struct {
	*collector
	old, new *Realm
	next     map[string]*Location // for the name of each old site, its successor
}

func (c siteChange) servers() {
	for i, site := range c.new.Sites {
		for j, server := range site.Servers {
			if was := c.old.SiteOf(server); was != "" && c.next[was].Name != site.Name {
				c.errorf(fmt.Sprintf("sites[%d].servers[%d]", i, j), "server %q is in site %q now, and cannot change sides; first apply a definition in which no site lists it", server, was)
			}
		}
	}
}

// cluster checks a cluster that has sites in one definition at least. resizes says that its services change.
func (c siteChange) cluster(path string, old, new *Cluster, now Standing, resizes bool) {
	name, sites, services := new.Defined(), join(path, "sites"), join(path, "services")
	switch active := c.next[now.Active]; {
	case resizes && now.Beginning:
		c.errorf(services, "cannot change until cluster %q has finished its promotion; repeat perdure site promote %s", name, now.Active)
	case resizes && now.Switching:
		c.errorf(services, "cannot change while cluster %q switches to site %q; finish that with perdure site switch, or switch back", name, now.Active)

	case len(old.Sites) == 0 && now.Resizing:
		c.errorf(sites, "cannot be added while cluster %q gets other services; wait until perdure status shows that it has them", name)
	case len(old.Sites) == 0 && c.new.Home(old) == "":
		c.errorf(sites, "cannot be added, because cluster %q has its votes on %s, which are not all in one site; first move its services into one site", name, list(voters(old.Services)))
	case len(old.Sites) == 0:
		c.order(sites, new, c.new.Home(old))

	case len(new.Sites) == 0 && old.Standby == StandbySync:
		c.errorf(sites, "cannot be removed from cluster %q, which has standby: sync; first apply a definition with standby: async", name)
	case len(new.Sites) == 0 && c.old.Home(new) != now.Active:
		c.errorf(services, "cluster %q is active in site %q, so it can lose its sites only if all services with a vote are there; keep those, or first run perdure site switch", name, now.Active)
	case len(new.Sites) == 0:

	case active.Name != now.Active && !active.shares(c.old.SiteNamed(now.Active)):
		c.errorf(sites, "drops site %q, in which cluster %q is active; first run perdure site switch, or perdure site promote if the site is gone", now.Active, name)
	case c.next[old.Sites[0]].Name != new.Sites[0]:
		c.order(sites, new, active.Name)
	}
}

// order warns if a definition seems to make another site the active one.
func (c siteChange) order(path string, cluster *Cluster, active string) {
	if cluster.PartOf == "" && cluster.Sites[0] != active {
		c.warnf(path, "only a new cluster begins in its first site, so cluster %q stays active in site %q; perdure site switch %s changes that", cluster.Name, active, cluster.Sites[0])
	}
}
