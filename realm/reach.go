package realm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The reach of an endpoint is the set of durables that clients can use through it. A grant on an
// endpoint permits them all.

// MaxReach bounds the names and patterns in the key durables of an endpoint.
const MaxReach = 256

// Reaches reports whether clients can use a durable of the endpoint's store through the endpoint.
func (e *Endpoint) Reaches(durable string) bool { return !e.Confined || e.owns(durable) }

// owns reports whether the endpoint names a durable.
func (e *Endpoint) owns(durable string) bool {
	if durable != "" && durable == e.DefaultDurable || covers(e.Durables, durable) {
		return true
	}
	for _, name := range e.Subscribers {
		if name == durable {
			return true
		}
	}
	return false
}

// Own returns the sorted names and patterns of the durables that the endpoint names.
func (e *Endpoint) Own() []string {
	own := slices.AppendSeq(slices.Clone(e.Durables), maps.Values(e.Subscribers))
	if e.DefaultDurable != "" {
		own = append(own, e.DefaultDurable)
	}
	slices.Sort(own)
	return slices.Compact(own)
}

// reachForm shows the key durables of an endpoint.
var reachForm = scalar(decoder.reach, reachText, func(e Endpoint) string { return cmp.Or(reachText(e), "all") })

// reachText returns the value of the key durables, or "" if the endpoint is not confined.
func reachText(e Endpoint) string {
	if !e.Confined {
		return ""
	}
	return bracketed(e.Durables, quote)
}

// reach reads the key durables of an endpoint. It confines the endpoint also if its list is empty.
func (d decoder) reach(e *Endpoint) reader {
	return func(n *node, path string) {
		e.Confined = true
		d.texts(&e.Durables)(n, path)
	}
}

// reach checks the key durables of an endpoint.
func (c checker) reach(path string, s *indexedStore, e *Endpoint) {
	switch {
	case len(e.Durables) > MaxReach:
		c.errorf(path, "has %d names; use at most %d, or a pattern such as 'eu.*'", len(e.Durables), MaxReach)
		return
	case len(e.Durables) > 0 && !e.Confined:
		c.errorf(path, "has no effect unless the endpoint is confined; set Confined")
	}
	c.covering(path, "durable", e.Durables, slices.Sorted(slices.Values(e.Durables)), nil) // only their form: subscribers may create the durables
	for i, name := range e.Durables {
		if len(e.Templates) == 0 && name != "" && !strings.HasSuffix(name, "*") && s.durables[name] == nil {
			c.warnf(fmt.Sprintf("%s[%d]", path, i), "store %q has no durable %q, and the endpoint has no template to create it", s.Name, name)
		}
	}
}

const (
	// reachWarnings bounds the warnings of CheckReach.
	reachWarnings = 20
	// reachEffort bounds the comparisons of names in CheckReach, which would otherwise grow with the
	// product of users and endpoints.
	reachEffort = 20_000_000
)

// CheckReach returns a warning for each endpoint through which a user or role reaches the durables of
// another endpoint, although no grant permits the same on that one. A confined endpoint does so in two
// ways: its messages change the keys of every durable of the store, and its new durables may want every message.
func CheckReach(r *Realm) []Problem {
	if r.Security == nil {
		return nil
	}
	k := reachCheck{collector: newCollector(r.source), realm: r, effort: reachEffort, warned: map[int]bool{}, stores: indexStores(r)}
	ofStore := map[string][]int{}
	for i, e := range r.Endpoints {
		ofStore[e.Store] = append(ofStore[e.Store], i)
		k.own = append(k.own, e.Own())
	}
	holders := r.Security.holders()
	for _, store := range slices.Sorted(maps.Keys(ofStore)) {
		shared := ofStore[store]
		if len(shared) < 2 {
			continue
		}
		for _, h := range holders {
			for _, p := range []Permission{MaySubscribe, MayBrowse, MayCreateDurables, MayPublish} {
				k.compare(h, p, shared)
			}
			if k.effort < 0 || len(k.warned) >= reachWarnings {
				k.warnf("endpoints", "further endpoints may reach the durables of others; confine each endpoint that shares its store with the key durables")
				return k.sorted()
			}
		}
	}
	return k.sorted()
}

// holder is a user or a role.
type holder struct {
	Subject
	what string // in warnings
	cost int    // about how many names its grants have
}

// holders returns the users, and the roles if tokens can name them.
func (s *Security) holders() (list []holder) {
	cost := func(grants []Grant) (n int) {
		for _, g := range grants {
			n += 1 + len(g.Endpoints) + len(g.Stores)
		}
		return n
	}
	ofRole := map[string]int{}
	for _, r := range s.Roles {
		ofRole[r.Name] = 1 + cost(r.Allow)
	}
	for _, u := range s.Users {
		h := holder{Subject{Name: u.Name}, fmt.Sprintf("user %q", u.Name), 1 + cost(u.Allow)}
		for _, role := range u.Roles {
			h.cost += ofRole[role]
		}
		list = append(list, h)
	}
	if slices.ContainsFunc(s.Issuers, func(i Issuer) bool { return i.RolesClaim != "" }) {
		for _, r := range s.Roles {
			list = append(list, holder{Subject{Roles: []string{r.Name}}, fmt.Sprintf("role %q", r.Name), ofRole[r.Name]})
		}
	}
	return list
}

// reachCheck is the work of CheckReach. It knows endpoints by their index in the realm.
type reachCheck struct {
	*collector
	realm  *Realm
	stores map[string]*indexedStore
	own    [][]string // of each endpoint
	warned map[int]bool
	effort int // that is left
}

// spend reports whether the check may go on after so many comparisons.
func (k *reachCheck) spend(n int) bool {
	k.effort -= n
	return k.effort >= 0 && len(k.warned) < reachWarnings
}

// compare compares what a holder may do on the endpoints of one store.
func (k *reachCheck) compare(h holder, p Permission, endpoints []int) {
	var wide, denied []int
	for _, i := range endpoints {
		switch e := &k.realm.Endpoints[i]; {
		case !k.spend(h.cost):
			return
		case !k.realm.Security.Allows(h.Subject, p, Object{Endpoint: e.Name, Store: e.Store}):
			denied = append(denied, i)
		case !k.warned[i] && leak(e, p) != "":
			wide = append(wide, i)
		}
	}
	for _, i := range wide {
		e := &k.realm.Endpoints[i]
		for _, j := range denied {
			if !k.spend(1 + len(k.own[j])*(1+len(e.Subscribers))) {
				return
			}
			if k.exposed(j, e, p) {
				k.warned[i] = true
				k.warnf(fmt.Sprintf("endpoints[%d]", i), "%s has the permission %s on %q and not on %q, but "+leak(e, p), h.what, p, e.Name, k.realm.Endpoints[j].Name, e.Store)
				break
			}
		}
	}
}

// leak returns the end of the warning for a permission on an endpoint, or "" if the permission concerns
// only its own durables. The third argument of the text is the endpoint, and the fifth is its store.
func leak(e *Endpoint, p Permission) string {
	switch {
	case !e.Confined && p != MayPublish:
		return "%[3]q reaches all durables of store %[5]q; confine it with the key durables"
	case e.Confined && p == MayPublish:
		return "the maps and last values of store %[5]q share their keys; give each endpoint a store of its own"
	case e.Confined && p == MayCreateDurables && len(e.Templates) > 0:
		return "a new durable may want every message of store %[5]q; remove the templates of %[3]q, or give it a store of its own"
	}
	return ""
}

// exposed reports whether another endpoint has something that a permission on e would reach.
func (k *reachCheck) exposed(other int, e *Endpoint, p Permission) bool {
	o := &k.realm.Endpoints[other]
	if p != MayPublish { // an endpoint without durables and templates serves only publishers
		return len(o.Templates) > 0 || slices.ContainsFunc(k.own[other], func(name string) bool { return !e.owns(name) })
	}
	s := k.stores[e.Store]
	if s == nil || !k.spend(len(s.Durables)*(1+len(k.own[other])+len(e.Durables)+len(e.Subscribers))) {
		return false
	}
	shares := func(kind Kind) bool { return kind.Current() && (kind != Map || !s.IndependentMaps) }
	keyed := func(name string) bool {
		t, _ := s.Template(name)
		return shares(t.Kind)
	}
	return slices.ContainsFunc(o.Templates, keyed) ||
		slices.ContainsFunc(s.Durables, func(d Durable) bool { return shares(d.Kind) && o.owns(d.Name) && !e.owns(d.Name) })
}
