package realm

import (
	"fmt"
	"time"

	"github.com/perdure/perdure/message"
)

// checker checks the content of a realm. The shape of its document is already correct.
type checker struct{ *collector }

func (c checker) realm(r *Realm) {
	if c.typed {
		c.offered = offeredSubjects(r)
	}
	c.name("realm", r.Name, "realm")
	c.sites(r.Sites)
	clusters := newNames("cluster", "the realm")
	stores, at := newNames("store", "the realm"), positions(r.Clusters)
	for i := range r.Clusters {
		path := fmt.Sprintf("clusters[%d]", i)
		cluster := &r.Clusters[i]
		c.unique(clusters, join(path, "name"), cluster.Name)
		c.cluster(path, r, cluster, stores)
		c.classes(path, cluster, clusters)
		if cluster.PartOf != "" {
			c.part(path, r, at, cluster)
		}
	}
	for i := range r.Clusters {
		c.deadLetters(fmt.Sprintf("clusters[%d]", i), r, &r.Clusters[i])
	}
	endpoints, targets := newNames("endpoint", "the realm"), indexStores(r)
	for i := range r.Endpoints {
		path := fmt.Sprintf("endpoints[%d]", i)
		c.unique(endpoints, join(path, "name"), r.Endpoints[i].Name)
		c.endpoint(path, r, targets, &r.Endpoints[i])
	}
	c.apart(r)
	c.builtinLettersApart(r)
	c.subjects(r)
	c.links(r, targets)
	c.unindexed(r)
	c.windows("read_write", r.ReadWrite)
	c.security(r)
}

// name checks a required name.
func (c checker) name(path, name, what string) bool {
	if name == "" {
		if c.source.has(path) {
			c.errorf(path, "is empty; give the %s a name of 1 to %d bytes", what, message.MaxNameLen)
		} else {
			c.errorf(path, "is missing; give the %s a name", what)
		}
		return false
	}
	err := message.ValidName(name)
	if err == nil {
		return true
	}
	switch {
	case len(name) > message.MaxNameLen:
		c.errorf(path, "has %d bytes; use at most %d", len(name), message.MaxNameLen)
	case name[0] == '_':
		c.errorf(path, "%q begins with _, which is reserved; begin with another character", name)
	default:
		c.errorf(path, "%q is not a valid name: %v; use 1 to %d bytes of UTF-8", name, err, message.MaxNameLen)
	}
	return false
}

// names records where each name was given.
type names struct {
	what, scope string
	first       map[string]string
}

func newNames(what, scope string) *names {
	return &names{what: what, scope: scope, first: map[string]string{}}
}

// unique checks a name, and that its scope has no other element of that name.
func (c checker) unique(n *names, path, name string) {
	if c.name(path, name, n.what) {
		c.take(n, path, name)
	}
}

// take records a valid name, unless something else has it.
func (c checker) take(n *names, path, name string) {
	if first, taken := n.first[name]; taken {
		c.errorf(path, "%s name %q is taken by %s; %s names are unique in %s, choose another", n.what, name, first, n.what, n.scope)
		return
	}
	n.first[name] = path
}

func (c checker) cluster(path string, r *Realm, cluster *Cluster, stores *names) {
	c.choice(join(path, "durability"), uint8(cluster.Durability), durabilityWords)
	c.tuning(path, cluster.Tuning)
	c.backup(join(path, "backup"), cluster.Backup)
	c.windows(join(path, "read_write"), cluster.ReadWrite)
	c.services(path, cluster.Services)
	if c.standby(path, r, cluster) {
		c.siteServices(path, r, cluster)
	} else if len(cluster.Sites) == 0 && !c.reported[join(path, "sites")] {
		c.voters(join(path, "services"), cluster.Services, "", func(*Service) bool { return true })
	}
	for i := range cluster.Stores {
		at := fmt.Sprintf("%s.stores[%d]", path, i)
		c.unique(stores, join(at, "name"), cluster.Stores[i].Name)
		c.store(at, &cluster.Stores[i])
		c.failedMessages(at, cluster, &cluster.Stores[i])
	}
}

func (c checker) backup(path string, b Backup) {
	at := join(path, "every")
	switch {
	case b == Backup{} || b.Every == 0 && c.reported[at]:
	case b.Every == 0:
		c.errorf(at, "is missing; say how often, such as 1h, or remove backup")
	case b.Every < MinBackupEvery || b.Every > MaxBackupEvery:
		c.errorf(at, "is %s; use %s to %s", b.Every, MinBackupEvery, MaxBackupEvery)
	}
	if b.Every != 0 {
		c.within(join(path, "keep"), int64(b.Keep), 1, MaxBackupKeep)
	}
}

func (c checker) services(path string, services []Service) {
	path = join(path, "services")
	names, hosts := newNames("service", "a cluster"), map[string]string{}
	readers := 0
	for i, s := range services {
		at := fmt.Sprintf("%s[%d]", path, i)
		c.unique(names, join(at, "name"), s.Name)
		if c.name(join(at, "server"), s.Server, "server") {
			if first, twice := hosts[s.Server]; twice {
				c.warnf(join(at, "server"), "server %q hosts %s of this cluster too; if it fails both are gone, use another server", s.Server, first)
			} else {
				hosts[s.Server] = at
			}
		}
		c.service(at, &s)
		if s.Reader {
			readers++
		}
	}
	if readers > MaxReaders && !c.reported[path] {
		c.errorf(path, "there are %d read replicas; use at most %d", readers, MaxReaders)
	}
}

// voters checks the services that vote together. among selects them, and where describes them after other words.
func (c checker) voters(path string, services []Service, where string, among func(*Service) bool) {
	preferred, all, voters, noLead := "", 0, 0, 0
	for i, s := range services {
		if !among(&s) {
			continue
		}
		at := fmt.Sprintf("%s[%d]", path, i)
		if all++; !s.Reader {
			if voters++; s.NoLead {
				noLead++
			}
		}
		if s.Prefer && preferred != "" {
			c.errorf(join(at, "prefer"), "is true for %s too; a cluster has one leader, so prefer one service%s", preferred, where)
		} else if s.Prefer && !s.Reader {
			preferred = at
		}
	}
	vote := where
	if voters < all {
		vote = " with a vote" + where
	}
	switch n := voters; {
	case c.reported[path]:
	case n == 0 && all > 0:
		c.errorf(path, "all%s have voter: false; 1, 3, 5 or 7 services need a vote", where)
	case n == 0:
		c.errorf(path, "there are none%s; list 1, 3, 5 or 7 services", where)
	case n > MaxServices:
		c.errorf(path, "there are %d%s; use at most %d, more services make each write slower and add little safety", n, vote, MaxServices)
	case n%2 == 0:
		c.errorf(path, "there are %d%s, an even number; it survives no more failures than %d and needs one more for a majority, use %d or %d", n, vote, n-1, n-1, n+1)
	case noLead > n/2:
		c.errorf(path, "%d of the %d%s have weight: 0, so a majority may have no service that leads; give it to at most %d", noLead, n, vote, n/2)
	}
}

// service checks the keys of a service that do not concern the others.
func (c checker) service(path string, s *Service) {
	if !s.NoLead {
		c.within(join(path, "weight"), int64(s.Weight), 1, MaxWeight)
	}
	if len(s.Description) > maxDescription {
		c.errorf(join(path, "description"), "has %d bytes; use at most %d", len(s.Description), maxDescription)
	}
	switch at := join(path, "prefer"); {
	case s.Prefer && s.Reader:
		c.errorf(at, "is true for a read replica, which cannot lead; remove prefer, or voter: false")
	case s.Prefer && s.NoLead:
		c.errorf(at, "is true for a service with weight: 0, which does not lead; remove one of them")
	}
	switch at := join(path, "durability"); {
	case s.Durability == 0:
	case !s.Reader:
		c.errorf(at, "is only for a read replica, because receipts rely on the services with a vote; add voter: false, or remove it")
	case s.Durability != Memory:
		c.errorf(at, "is %v; write memory, or remove the key for the durability of the cluster", s.Durability)
	}
}

func (c checker) tuning(path string, t Tuning) {
	c.choice(join(path, "profile"), uint8(t.Profile), profileWords)
	sane := true
	for _, k := range tuningKeys {
		if value := *k.field(&t); value < k.low || value > k.high {
			c.errorf(join(path, k.name), "is %s; use %s to %s", value, k.low, k.high)
			sane = false
		}
	}
	if !sane {
		return
	}
	c.atLeast(path, "heartbeat", t.Heartbeat, "tick", t.Tick, 1, "replicas see no shorter time")
	c.atLeast(path, "election_timeout", t.ElectionTimeout, "heartbeat", t.Heartbeat, 3, "else one late heartbeat costs the leader its place")
	c.atLeast(path, "client_timeout", t.ClientTimeout, "client_heartbeat", t.ClientHeartbeat, 2, "else one late heartbeat ends a session")
}

// atLeast checks that a duration is at least a multiple of another one.
func (c checker) atLeast(path, key string, value time.Duration, other string, base time.Duration, times int, why string) {
	low := time.Duration(times) * base
	if value >= low {
		return
	}
	at := join(path, key)
	if !c.source.has(at) && c.source.has(join(path, other)) {
		at = join(path, other) // report the one that the document gives
	}
	factor := ""
	if times > 1 {
		factor = fmt.Sprintf("%d times ", times)
	}
	c.errorf(at, "%s is %s, below %s%s (%s): %s; use %s of at least %s", key, value, factor, other, base, why, key, low)
}

func (c checker) within(path string, value, low, high int64) {
	if value < low || value > high {
		c.errorf(path, "is %d; write a whole number from %d to %d", value, low, high)
	}
}

// choice checks that the value of an enumeration has one of the words.
func (c checker) choice(path string, value uint8, words []string) {
	if !known(value, words) {
		c.errorf(path, "%s; choose one of %s", word(value, words), list(words))
	}
}
