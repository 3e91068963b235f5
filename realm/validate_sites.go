package realm

import (
	"fmt"
	"slices"
)

// sites checks the key sites of a realm.
func (c checker) sites(sites []Location) {
	if n := len(sites); n != 0 && n != 2 && !c.reported["sites"] {
		c.errorf("sites", "there are %d; list exactly two, one that is active and one that stands by", n)
	}
	names, listed := newNames("site", "the realm"), map[string]string{}
	for i := range sites {
		path, site := fmt.Sprintf("sites[%d]", i), &sites[i]
		c.unique(names, join(path, "name"), site.Name)
		if n := len(site.Servers); n > maxSiteServers {
			c.errorf("sites", "site %q has %d servers; list at most %d", site.Name, n, maxSiteServers)
			continue
		}
		for j, server := range site.Servers {
			at := fmt.Sprintf("%s.servers[%d]", path, j)
			if first, twice := listed[server]; twice {
				c.errorf(at, "server %q is listed by %s too; a server is in one site, once", server, first)
			} else if c.name(at, server, "server") {
				listed[server] = at
			}
		}
		c.siteCore(path, site)
	}
}

// siteCore checks the core servers of a site.
func (c checker) siteCore(path string, site *Location) {
	servers, core := join(path, "servers"), join(path, "core")
	switch n := len(site.CoreServers()); {
	case c.reported[servers] || c.reported[core]:
	case len(site.Servers) == 0:
		c.errorf(servers, "there are none; list the names of the site's servers")
	case n%2 == 1 && n <= MaxServices:
		for j, server := range site.Core {
			switch at := fmt.Sprintf("%s[%d]", core, j); {
			case !slices.Contains(site.Servers, server):
				c.errorf(at, "%q is not a server of this site; choose from %s", server, list(site.Servers))
			case slices.Contains(site.Core[:j], server):
				c.errorf(at, "server %q is listed twice; remove one", server)
			}
		}
	case len(site.Core) == 0:
		c.errorf(servers, "there are %d, but 1, 3, 5 or 7 servers keep the realm while the site is active; name these with the key core", n)
	default:
		c.errorf(core, "there are %d; name 1, 3, 5 or 7 servers, which keep the realm while the site is active", n)
	}
}

// standby checks the keys of a cluster that concern sites. It reports whether the cluster has two that exist.
func (c checker) standby(path string, r *Realm, cluster *Cluster) bool {
	at := join(path, "sites")
	if len(cluster.Sites) == 0 {
		const text = "is only for a cluster with a standby site; add the key sites, or remove this one"
		if cluster.Standby != 0 && !c.reported[at] {
			c.errorf(join(path, "standby"), text)
		}
		if cluster.StandbyLog != 0 && !c.reported[at] {
			c.errorf(join(path, "standby_log"), text)
		}
		return false
	}
	c.choice(join(path, "standby"), uint8(cluster.Standby), standbyWords)
	if cluster.StandbyLog < 0 {
		c.errorf(join(path, "standby_log"), "is %d; write a size such as 4GiB", cluster.StandbyLog)
	}
	switch {
	case c.reported["sites"]:
	case len(r.Sites) == 0:
		c.errorf(at, "names sites, and the realm has none; list them with their servers under the key sites, beside clusters")
	case len(cluster.Sites) != 2 || cluster.Sites[0] == cluster.Sites[1] || len(lacking(namesOf(r.Sites), cluster.Sites)) > 0:
		c.errorf(at, "is %s; name both sites of the realm, and first the one in which the cluster begins: %s", bracketed(cluster.Sites, quote), bracketed(namesOf(r.Sites), quote))
	default:
		return true
	}
	return false
}

// siteServices checks that the services of each site can be the voters of a cluster.
func (c checker) siteServices(path string, r *Realm, cluster *Cluster) {
	path = join(path, "services")
	placed := true
	for i, s := range cluster.Services {
		if at := fmt.Sprintf("%s[%d].server", path, i); !s.Reader && r.SiteOf(s.Server) == "" {
			if placed = false; !c.reported[at] {
				c.errorf(at, "server %q is in no site, so the service could neither vote nor stand by; list the server in a site, or add voter: false", s.Server)
			}
		}
	}
	for _, site := range cluster.Sites {
		if placed {
			c.voters(path, cluster.Services, " in site "+quote(site), func(s *Service) bool { return r.SiteOf(s.Server) == site })
		}
	}
}
