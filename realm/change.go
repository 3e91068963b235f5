package realm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
)

// Permitted are the changes that not every realm can make.
type Permitted struct {
	Services bool // of the services and the durability of clusters
	Matchers bool // of the matchers of standard and shared durables
}

// CheckChangeWith is CheckChange for a realm that can make further changes.
func CheckChangeWith(old, new *Realm, may Permitted) []Problem {
	if old == nil {
		return nil
	}
	c, before, clusters := newCollector(new.source), indexStores(old), positions(old.Clusters)
	leaving := leaversOf(old, new)
	checkNewVirtualHosts(c, old, new, before)
	for i := range new.Clusters {
		n := &new.Clusters[i]
		path := fmt.Sprintf("clusters[%d]", i)
		if at, ok := clusters[n.Name]; ok && !may.Services {
			o := &old.Clusters[at]
			if o.Durability != n.Durability {
				c.errorf(join(path, "durability"), "cannot change from %s to %s, the replicas keep their logs in other ways; make a new cluster", o.Durability, n.Durability)
			}
			checkMembers(c, path, o, n)
		}
		for j := range n.Stores {
			// A store keeps its durables when it moves.
			if s := before[n.Stores[j].Name]; s != nil && (s.home.Defined() == n.Defined() || leaving[s.Name].store != nil) {
				checkStore(c, fmt.Sprintf("%s.stores[%d]", path, j), s, &n.Stores[j], may)
			}
		}
	}
	return c.sorted()
}

// checkMembers refuses changes that would need to move replicas.
func checkMembers(c *collector, path string, old, new *Cluster) {
	const advice = "all servers must be upgraded first"
	pairs(old.Services, new.Services, func(o, n *Service) {
		if n == nil {
			c.errorOnce(path+" without "+o.Name, c.source.of(join(path, "services")), join(path, "services"),
				"service %q is gone from cluster %q; %s", o.Name, new.Name, advice)
			return
		}
		at := fmt.Sprintf("%s.services[%d]", path, indexOf(new.Services, n.Name))
		switch {
		case o == nil:
			c.errorf(at, "service %q is new in cluster %q; %s", n.Name, new.Name, advice)
		case o.Server != n.Server:
			c.errorf(join(at, "server"), "service %q cannot move from server %q to %q; %s", n.Name, o.Server, n.Server, advice)
		case o.Reader != n.Reader:
			c.errorf(join(at, "voter"), "service %q cannot get or lose its vote; %s", n.Name, advice)
		}
	})
}

// checkStore refuses changes that would change which stored messages a durable wants.
func checkStore(c *collector, path string, old *indexedStore, new *Store, may Permitted) {
	for i, n := range new.Durables {
		o, at := old.durables[n.Name], fmt.Sprintf("%s.durables[%d]", path, i)
		switch {
		case o == nil:
		case o.Kind != n.Kind:
			c.errorf(join(at, "type"), "durable %q is %s and cannot become %s; define one under another name", n.Name, o.Kind, n.Kind)
		case o.Matcher != n.Matcher && !n.Kind.Current():
			if !may.Matchers {
				c.errorf(join(at, "matcher"), "durable %q keeps %s, which cannot change below level 2; run perdure realm upgrade, or define one under another name",
					n.Name, matching(o.Matcher))
			}
		case o.Matcher != n.Matcher:
			c.errorf(join(at, "matcher"), "durable %q keeps %s, which cannot change; define one under another name", n.Name, matching(o.Matcher))
		case o.Key != n.Key && n.Kind.Current():
			c.errorf(join(at, "key"), "durable %q keeps the newest message for each %s, which cannot change; define one under another name", n.Name, keyed(o.Key))
		}
	}
	for i, n := range new.Templates {
		switch o, ok := old.templates[n.Name]; {
		case !ok:
		case o.Kind != n.Kind:
			c.errorf(join(fmt.Sprintf("%s.templates[%d]", path, i), "type"), "template %q is %s and durables made from it cannot become %s; define one under another name", n.Name, o.Kind, n.Kind)
		case o.Key != n.Key && n.Kind.Current():
			c.errorf(join(fmt.Sprintf("%s.templates[%d]", path, i), "key"), "durables made from template %q keep the newest message for each %s, which cannot change; define one under another name", n.Name, keyed(o.Key))
		}
	}
}

// keyed names the key of messages.
func keyed(field string) string {
	if field == "" {
		return "key that publishers give"
	}
	return "value of the field " + quote(field)
}

// CheckServers returns a warning for every service of r whose server is not registered.
// A new cluster cannot start without the servers of its services with a vote. The servers of sites get a
// warning too.
func CheckServers(r *Realm, registered func(server string) bool) []Problem {
	c := newCollector(r.source)
	for i, site := range r.Sites {
		for j, server := range site.Servers {
			if !registered(server) {
				c.warnf(fmt.Sprintf("sites[%d].servers[%d]", i, j), "no server %q is registered; start that server, or correct the name", server)
			}
		}
	}
	for i := range r.Clusters {
		for j, s := range r.Clusters[i].Services {
			switch {
			case registered(s.Server), r.SiteOf(s.Server) != "":
			case s.Reader:
				c.warnf(fmt.Sprintf("clusters[%d].services[%d].server", i, j),
					"no server %q is registered; the read replica waits for it: start that server, or correct the name", s.Server)
			default:
				c.warnf(fmt.Sprintf("clusters[%d].services[%d].server", i, j),
					"no server %q is registered; cluster %q waits for it: start that server, or correct the name", s.Server, r.Clusters[i].Defined())
			}
		}
	}
	return c.sorted()
}

// LaterKeys are the keys of a definition that came after the first format, in their order. The replay of old entries
// depends on them, so the list only grows. "rules" stands for all keys of [Rules], for retention, and for the
// types and built-in templates that came with them. "durability" is the key of a store. "audiences" also
// stands for users whose name begins with '_'. "durables" is the key of an endpoint. "operators" stands for
// matchers with lists or operators, "no-lead" for weight: 0, and "service-durability" for that key of a service.
// "sites" also stands for standby and standby_log. "refuse" is that value of discard. "queues" stands for the rules
// that came with it, for own_rules and dead_letter_stores, and for the key template of a durable.
// "patterns" stands for the four keys of a grant with patterns, for tags, and for the description of a virtual host.
// "safe" stands for the key discard of a retention, and for discard: refuse of a link. "tests" stands for the operators exists and truthy.
var LaterKeys = []string{
	"prefer", "security", "voter", "read_write", "rules", "durability", "audiences", "durables", "subjects", "operators", "links", "no-lead",
	"service-durability", "sites", "unwanted", "queues", "refuse", "amqp", "many-priorities", "quorum_defaults", "maps", "compression",
	"patterns", "safe", "tests",
}

// Uses returns where a definition has one of [LaterKeys].
func Uses(r *Realm, key string) (paths []string) {
	switch {
	case r == nil:
		return nil
	case key == "durability":
		return usesClasses(r)
	}
	u := usage{later: key, source: &r.source}
	writtenRealmKeys.uses(&u, r.listed())
	if key == "rules" {
		return append(u.paths, usesLaterTemplates(r)...)
	}
	return u.paths
}

// usesClasses returns where a definition gives a store its own durability.
func usesClasses(r *Realm) (paths []string) {
	for i, c := range r.Clusters {
		for j, s := range c.Stores {
			if at := fmt.Sprintf("clusters[%d].stores[%d].durability", i, j); s.Durability != 0 || c.PartOf != "" || r.source.has(at) {
				paths = append(paths, at)
			}
		}
		if c.PartOf != "" && len(c.Stores) == 0 {
			paths = append(paths, fmt.Sprintf("clusters[%d]", i))
		}
	}
	return paths
}

// usesLaterTemplates returns where an endpoint names a built-in template that came with the rules.
func usesLaterTemplates(r *Realm) (paths []string) {
	var stores map[string]*indexedStore // most realms do not need it
	for i, e := range r.Endpoints {
		for j, name := range e.Templates {
			if !laterTemplate(name) {
				continue
			}
			if stores == nil {
				stores = indexStores(r)
			}
			if _, own := stores[e.Store].templates[name]; !own {
				paths = append(paths, fmt.Sprintf("endpoints[%d].templates[%d]", i, j))
			}
		}
	}
	return paths
}

// Made is a durable that a subscriber created.
type Made struct {
	Cluster, Store, Name string
	Kind                 Kind
	Matcher              string // canonical
	Key                  string // of last-value and map: see Rules
	Rules                string // those in force, as [Rules.Text] writes them; empty if they are not known
}

// CheckMade returns a problem for each durable of r that cannot adopt the durable that
// a subscriber created under its name, because their types, matchers or keys differ. A map
// in the destination of a link is a problem too.
func CheckMade(r *Realm, made []Made) []Problem {
	c, byName := newCollector(r.source), make(map[[3]string]Made, len(made))
	fed := r.Destinations()
	for _, m := range made {
		byName[[3]string{m.Cluster, m.Store, m.Name}] = m
		_, s := r.Store(m.Store)
		if m.Kind == Map && fed[m.Store] && (s == nil || !s.IndependentMaps) {
			at := slices.IndexFunc(r.Links, func(l Link) bool { return slices.Contains(l.To, m.Store) })
			c.errorf(fmt.Sprintf("links[%d].to", at), "a client made the map %q in store %q, and a link does not forward deletions of keys; "+
				"give the store maps: independent, or delete the map", m.Name, m.Store)
		}
	}
	for i, cluster := range r.Clusters {
		for j, s := range cluster.Stores {
			for k, d := range s.Durables {
				if m, ok := byName[[3]string{cluster.Name, s.Name, d.Name}]; ok {
					checkAdoption(c, fmt.Sprintf("clusters[%d].stores[%d].durables[%d]", i, j, k), d, m)
				}
			}
		}
	}
	return c.sorted()
}

func checkAdoption(c *collector, path string, d Durable, m Made) {
	const advice = "define it as it is, or under another name"
	switch {
	case d.Kind != m.Kind:
		c.errorf(join(path, "type"), "a subscriber made durable %q, and it is %s, not %s; %s", d.Name, m.Kind, d.Kind, advice)
	case !message.SameStored(d.Matcher, m.Matcher):
		exists, _ := message.Readings(m.Matcher)
		c.errorf(join(path, "matcher"), "a subscriber made durable %q, and it keeps %s; %s", d.Name, matching(cmp.Or(exists, m.Matcher)), advice)
	case d.Key != m.Key && d.Kind.Current():
		c.errorf(join(path, "key"), "a subscriber made durable %q, and it keeps the newest message for each %s; %s", d.Name, keyed(m.Key), advice)
	}
}
