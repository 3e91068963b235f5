package realm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// The section security of a document: read, checked, written and compared.

func (d decoder) security(value **Security) func(*node, string) {
	return func(n *node, path string) {
		s := &Security{}
		*value = s
		d.mapping(n, path,
			field{"roles", func(n *node, path string) {
				d.sequence(n, path, func(n *node, path string) {
					var r Role
					d.mapping(n, path, field{"name", d.text(&r.Name)}, field{"allow", d.grants(&r.Allow)})
					s.Roles = append(s.Roles, r)
				})
			}},
			field{"users", func(n *node, path string) {
				d.sequence(n, path, func(n *node, path string) {
					var u User
					d.mapping(n, path, field{"name", d.text(&u.Name)}, field{"roles", d.texts(&u.Roles)}, field{"allow", d.grants(&u.Allow)})
					s.Users = append(s.Users, u)
				})
			}},
			field{"issuers", func(n *node, path string) {
				d.sequence(n, path, func(n *node, path string) {
					var i Issuer
					d.mapping(n, path, field{"url", d.text(&i.URL)}, field{"audience", d.text(&i.Audience)}, field{"audiences", d.audiences(&i.Audiences)},
						field{"keys", d.text(&i.Keys)}, field{"user_claim", d.text(&i.UserClaim)}, field{"roles_claim", d.text(&i.RolesClaim)})
					s.Issuers = append(s.Issuers, i)
				})
			}},
		)
	}
}

func (d decoder) audiences(value *string) func(*node, string) {
	return func(n *node, path string) {
		var all []string
		d.sequence(n, path, func(n *node, path string) {
			var one string
			if d.text(&one)(n, path); strings.ContainsFunc(one, unicode.IsSpace) {
				d.errorf(path, "%q has a space; only the key audience takes such a text", one)
			}
			all = append(all, strings.Fields(one)...)
		})
		*value = strings.Join(all, " ")
	}
}

func (d decoder) grants(value *[]Grant) func(*node, string) {
	return func(n *node, path string) {
		d.sequence(n, path, func(n *node, path string) {
			var g Grant
			d.mapping(n, path,
				field{"may", func(n *node, path string) {
					d.sequence(n, path, func(n *node, path string) {
						var p Permission
						choice(d, &p, permissionWords)(n, path)
						g.May = append(g.May, p)
					})
				}},
				field{"endpoints", d.texts(&g.Endpoints)}, field{"stores", d.texts(&g.Stores)}, field{"clusters", d.texts(&g.Clusters)})
			*value = append(*value, g)
		})
	}
}

func (c checker) security(r *Realm) {
	s := r.Security
	if s == nil {
		return
	}
	const path = "security"
	c.within(join(path, "roles"), int64(len(s.Roles)), 0, MaxRoles)
	c.within(join(path, "users"), int64(len(s.Users)), 0, MaxUsers)
	c.within(join(path, "issuers"), int64(len(s.Issuers)), 0, MaxIssuers)
	roles, users, issuers := newNames("role", "the realm"), newNames("user", "the realm"), map[string]string{}
	defined := namesOf(r)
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
				c.errorf(fmt.Sprintf("%s.roles[%d]", at, j), "there is no role %q; %s", name, didYouMean(name, "roles", roleNames(s.Roles)))
			}
		}
		c.grants(join(at, "allow"), user.Allow, defined)
	}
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
	if !s.writers() {
		c.errorf(path, "nobody could change the realm any more; give a user write-realm: users: [{name: admin, allow: [{may: [write-realm]}]}]")
	}
}

// laterSecurity returns where a definition has what the key "audiences" of [LaterKeys] stands for.
func laterSecurity(r *Realm) (paths []string) {
	if r.Security == nil {
		return nil
	}
	for i, user := range r.Security.Users {
		if strings.HasPrefix(user.Name, "_") {
			paths = append(paths, fmt.Sprintf("security.users[%d].name", i))
		}
	}
	for i, issuer := range r.Security.Issuers {
		if path := fmt.Sprintf("security.issuers[%d].audiences", i); issuer.Audiences != "" || r.source.has(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

func roleNames(roles []Role) []string {
	names := make([]string, len(roles))
	for i, r := range roles {
		names[i] = r.Name
	}
	return names
}

// defined are the names of a realm to which grants can refer, sorted.
type defined struct{ endpoints, stores, clusters []string }

func namesOf(r *Realm) defined {
	d := defined{stores: storeNames(r)}
	for _, e := range r.Endpoints {
		d.endpoints = append(d.endpoints, e.Name)
	}
	for _, c := range r.Clusters {
		d.clusters = append(d.clusters, c.Name)
	}
	slices.Sort(d.endpoints)
	slices.Sort(d.stores)
	slices.Sort(d.clusters)
	return d
}

func (c checker) grants(path string, grants []Grant, d defined) {
	for i, g := range grants {
		at := fmt.Sprintf("%s[%d]", path, i)
		if len(g.May) == 0 {
			c.errorf(join(at, "may"), "is missing; list what is permitted, such as [publish]")
			continue
		}
		messages, clusters := false, false
		for j, p := range g.May {
			if !known(uint8(p), permissionWords) {
				c.errorf(fmt.Sprintf("%s.may[%d]", at, j), "%s; choose one of %s", p, list(permissionWords))
			}
			messages = messages || p <= MayBrowse
			clusters = clusters || p.OnCluster()
		}
		named := len(g.Endpoints)+len(g.Stores) > 0
		switch {
		case messages && !named:
			c.errorf(at, "names nothing; add endpoints or stores, or endpoints: ['*'] for all")
		case !messages && named:
			c.errorf(at, "%s does not concern endpoints or stores; remove them", g.words())
		case clusters && len(g.Clusters) == 0:
			c.errorf(at, "names no cluster; add clusters, or clusters: ['*'] for all")
		case !clusters && len(g.Clusters) > 0:
			c.errorf(at, "%s does not concern clusters; remove them", g.words())
		}
		c.covering(join(at, "endpoints"), "endpoint", g.Endpoints, d.endpoints)
		c.covering(join(at, "stores"), "store", g.Stores, d.stores)
		c.covering(join(at, "clusters"), "cluster", g.Clusters, d.clusters)
	}
}

// covering checks the names of a grant against those that the realm has, which are sorted.
func (c checker) covering(path, what string, patterns, names []string) {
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
			c.warnf(at, "the realm has no %s %q", what, p)
		}
	}
}

func (g Grant) words() string {
	words := make([]string, len(g.May))
	for i, p := range g.May {
		words[i] = p.String()
	}
	return list(words)
}

// String returns the grant as in a document.
func (g Grant) String() string {
	words := make([]string, len(g.May))
	for i, p := range g.May {
		words[i] = p.String()
	}
	s := "{may: [" + strings.Join(words, ", ") + "]"
	for _, on := range []struct {
		key   string
		names []string
	}{{"endpoints", g.Endpoints}, {"stores", g.Stores}, {"clusters", g.Clusters}} {
		if len(on.names) > 0 {
			s += ", " + on.key + ": " + flow(on.names)
		}
	}
	return s + "}"
}

// flow returns a list in one line.
func flow(texts []string) string {
	quoted := make([]string, len(texts))
	for i, t := range texts {
		quoted[i] = quote(t)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

func (w *writer) security(s *Security) {
	if s == nil {
		return
	}
	w.line(0, "security:")
	if len(s.Roles) > 0 {
		w.line(1, "roles:")
	}
	for _, r := range s.Roles {
		w.line(2, "- name: %s", quote(r.Name))
		w.grants(r.Allow)
	}
	if len(s.Users) > 0 {
		w.line(1, "users:")
	}
	for _, u := range s.Users {
		w.line(2, "- name: %s", quote(u.Name))
		if len(u.Roles) > 0 {
			w.line(3, "roles: %s", flow(u.Roles))
		}
		w.grants(u.Allow)
	}
	if len(s.Issuers) > 0 {
		w.line(1, "issuers:")
	}
	for _, i := range s.Issuers {
		w.line(2, "- url: %s", quote(i.URL))
		if audiences := strings.Fields(i.Audiences); len(audiences) > 0 {
			w.line(3, "audiences: %s", flow(audiences))
		}
		for _, f := range i.more() {
			if f.value != "" {
				w.line(3, "%s: %s", f.key, quote(f.value))
			}
		}
	}
}

func (w *writer) grants(grants []Grant) {
	if len(grants) > 0 {
		w.line(3, "allow:")
	}
	for _, g := range grants {
		w.line(4, "- %s", g)
	}
}

type keyValue struct{ key, value string }

// more returns the texts that an issuer has besides its address.
func (i Issuer) more() []keyValue {
	return []keyValue{{"audience", i.Audience}, {"keys", i.Keys}, {"user_claim", i.UserClaim}, {"roles_claim", i.RolesClaim}}
}

func (d *differ) security(old, new *Security) {
	const path = "security"
	switch {
	case old == nil && new == nil:
		return
	case old == nil:
		d.add(path, Create, false, "everything that it does not grant is denied from now on")
		old = &Security{}
	case new == nil:
		d.add(path, Delete, false, "everyone who can connect may do everything from now on")
		return
	}
	pairs(old.Roles, new.Roles, func(r Role) string { return r.Name }, func(o, n *Role) {
		if o == nil {
			d.add(path+"."+byName("roles", n.Name), Create, false, "%s", grantTexts(n.Allow))
		} else if n == nil {
			d.add(path+"."+byName("roles", o.Name), Delete, false, "")
		} else {
			d.set("allow", grantTexts(o.Allow), grantTexts(n.Allow))
			d.flush(path+"."+byName("roles", n.Name), Update)
		}
	})
	pairs(old.Users, new.Users, func(u User) string { return u.Name }, func(o, n *User) {
		if o == nil {
			d.add(path+"."+byName("users", n.Name), Create, false, "%s", n.rights())
		} else if n == nil {
			d.add(path+"."+byName("users", o.Name), Delete, false, "")
		} else {
			d.set("roles", list(o.Roles), list(n.Roles))
			d.set("allow", grantTexts(o.Allow), grantTexts(n.Allow))
			d.flush(path+"."+byName("users", n.Name), Update)
		}
	})
	pairs(old.Issuers, new.Issuers, func(i Issuer) string { return i.URL }, func(o, n *Issuer) {
		if o == nil {
			d.add(path+"."+byName("issuers", n.URL), Create, false, "audience %s", strings.Join(n.AllAudiences(), " or "))
		} else if n == nil {
			d.add(path+"."+byName("issuers", o.URL), Delete, false, "its tokens are refused")
		} else {
			d.set("audiences", flow(strings.Fields(o.Audiences)), flow(strings.Fields(n.Audiences)))
			for i, f := range n.more() {
				d.set(f.key, o.more()[i].value, f.value)
			}
			d.flush(path+"."+byName("issuers", n.URL), Update)
		}
	})
}

// rights describes what a user has.
func (u *User) rights() string {
	var parts []string
	if len(u.Roles) > 0 {
		parts = append(parts, "roles "+list(u.Roles))
	}
	if len(u.Allow) > 0 {
		parts = append(parts, grantTexts(u.Allow))
	}
	return cmp.Or(strings.Join(parts, ", "), "no permissions")
}

func grantTexts(grants []Grant) string {
	texts := make([]string, len(grants))
	for i, g := range grants {
		texts[i] = g.String()
	}
	return orNone(strings.Join(texts, " "))
}
