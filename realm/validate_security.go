package realm

import (
	"fmt"
	"slices"
	"strings"
)

func (c checker) security(r *Realm) {
	s := r.Security
	if s == nil {
		return
	}
	const path = "security"
	c.within(join(path, "roles"), int64(len(s.Roles)), 0, maxRoles)
	c.within(join(path, "users"), int64(len(s.Users)), 0, MaxUsers)
	c.within(join(path, "issuers"), int64(len(s.Issuers)), 0, MaxIssuers)
	roles, users, issuers := newNames("role", "the realm"), newNames("user", "the realm"), map[string]string{}
	defined := definedIn(r)
	for i, role := range s.Roles {
		at := fmt.Sprintf("%s.roles[%d]", path, i)
		c.unique(roles, join(at, "name"), role.Name)
		c.grants(join(at, "allow"), role.Allow, defined)
	}
	for i, user := range s.Users {
		at := fmt.Sprintf("%s.users[%d]", path, i)
		if strings.HasPrefix(user.Name, "_") && ValidUserName(user.Name) == nil {
			c.take(users, join(at, "name"), user.Name)
		} else {
			c.unique(users, join(at, "name"), user.Name)
		}
		for j, name := range user.Roles {
			if _, ok := roles.first[name]; !ok {
				c.errorf(fmt.Sprintf("%s.roles[%d]", at, j), "there is no role %q; %s", name, didYouMean(name, "roles", namesOf(s.Roles)))
			}
		}
		c.grants(join(at, "allow"), user.Allow, defined)
	}
	s.patterns = defined.patterns.compiled
	for i, issuer := range s.Issuers {
		at := fmt.Sprintf("%s.issuers[%d]", path, i)
		if !strings.HasPrefix(issuer.URL, "https://") && !(issuer.Keys != "" && issuer.URL != "") {
			c.errorf(join(at, "url"), "%q is no address that begins with https://; give that of the issuer, or the issuer's name and keys", issuer.URL)
		}
		if first, again := issuers[issuer.URL]; again {
			c.errorf(join(at, "url"), "is that of %s too; remove one", first)
		}
		issuers[issuer.URL] = at
		if len(issuer.AllAudiences()) == 0 {
			c.errorf(join(at, "audience"), "is missing; without it, tokens for other services of this issuer would be accepted")
		}
	}
	if !s.writers() && !c.site.getsWriter {
		c.errorf(path, "nobody could change the realm any more; give a user write-realm: users: [{name: admin, allow: [{may: [write-realm]}]}]")
	}
}

// defined are the names of a realm to which grants can refer, sorted.
type defined struct {
	endpoints, stores, clusters, hosts []string

	patterns patternSet // of the grants so far
}

func (d *defined) hasHost(name string) bool {
	_, found := slices.BinarySearch(d.hosts, name)
	return found
}

func definedIn(r *Realm) *defined {
	d := &defined{endpoints: namesOf(r.Endpoints), stores: storeNames(r), clusters: namesOf(r.Clusters), hosts: namesOf(r.VirtualHosts)}
	slices.Sort(d.hosts)
	slices.Sort(d.endpoints)
	slices.Sort(d.stores)
	slices.Sort(d.clusters)
	return d
}

func (c checker) grants(path string, grants []Grant, d *defined) {
	for i, g := range grants {
		at := fmt.Sprintf("%s[%d]", path, i)
		if g.hasPatterns() {
			c.namePatterns(at, g, d)
			continue
		}
		if len(g.May) == 0 {
			c.errorf(join(at, "may"), "is missing; list what is permitted, such as [publish]")
			continue
		}
		messages, clusters := false, false
		for j, p := range g.May {
			c.choice(fmt.Sprintf("%s.may[%d]", at, j), uint8(p), permissionWords)
			messages = messages || p <= MayBrowse
			clusters = clusters || p.OnCluster()
		}
		named := len(g.Endpoints)+len(g.Stores) > 0
		switch {
		case messages && !named:
			c.errorf(at, "names nothing; add endpoints or stores, or endpoints: ['*'] for all")
		case !messages && named:
			c.errorf(at, "%s does not concern endpoints or stores; remove them", list(textsOf(g.May, plain)))
		case clusters && len(g.Clusters) == 0:
			c.errorf(at, "names no cluster; add clusters, or clusters: ['*'] for all")
		case !clusters && len(g.Clusters) > 0:
			c.errorf(at, "%s does not concern clusters; remove them", list(textsOf(g.May, plain)))
		}
		c.covering(join(at, "endpoints"), "endpoint", g.Endpoints, d.endpoints, d.hosts)
		c.covering(join(at, "stores"), "store", g.Stores, d.stores, d.hosts)
		c.covering(join(at, "clusters"), "cluster", g.Clusters, d.clusters, nil)
	}
}

// covering checks the names of a grant against those that the realm has, which are sorted. The author may have meant one of the virtual hosts.
func (c checker) covering(path, what string, patterns, names, hosts []string) {
	for i, p := range patterns {
		at := fmt.Sprintf("%s[%d]", path, i)
		begin, several := strings.CutSuffix(p, "*")
		first, _ := slices.BinarySearch(names, begin) // if p covers any name, it covers this one
		switch {
		case p == "":
			c.errorf(at, "is empty; write a name, or '*' for all")
		case several && begin != "" && !strings.ContainsRune(separators, rune(begin[len(begin)-1])):
			c.errorf(at, "%q: a * stands alone or after one of %s, so that %q is not meant by accident; write %q", p, strings.Join(strings.Split(separators, ""), " "), begin+"x", begin+".*")
		case first == len(names) || !covers(patterns[i:i+1], names[first]):
			advice := ""
			if _, meant := slices.BinarySearch(hosts, p); meant {
				messages, _, _ := VirtualHost{Name: p}.Stores()
				advice = fmt.Sprintf("; for that virtual host, write vhosts: [%s], or name its %s %q", quote(p), what, messages)
			}
			c.warnf(at, "the realm has no %s %q%s", what, p, advice)
		}
	}
}
