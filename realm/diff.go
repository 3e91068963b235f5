package realm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Action is what a change does.
type Action string

const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// Change is one difference between two definitions.
type Change struct {
	Path     string // by names, such as clusters[main].stores[flights]
	Action   Action
	Detail   string // readable, with the old and the new value
	Destroys bool   // stored messages are deleted
}

func (c Change) String() string {
	s := string(c.Action) + " " + c.Path
	if c.Detail != "" {
		s += ": " + c.Detail
	}
	if c.Destroys {
		s += " (deletes stored messages)"
	}
	return s
}

// Diff returns the changes from old to new, in the order of new, with deletions
// last. old may be nil, for an empty realm. Diff does not check whether the changes
// are possible: [CheckChangeWith] does.
func Diff(old, new *Realm) []Change {
	if old == nil {
		old = &Realm{}
	}
	old, new = old.joined(), new.joined()
	var d differ
	if old.Name != new.Name {
		d.set("realm", old.Name, new.Name)
		action := Update
		if old.Name == "" {
			action = Create
		}
		d.flush("realm", action)
	}
	d.set("read_write", spaced(old.ReadWrite), spaced(new.ReadWrite))
	d.flush("read_write", Update)
	pairs(old.Sites, new.Sites, func(o, n *Location) {
		l := cmp.Or(n, o)
		siteKeys.change(&d, byName("sites", l.Name), o, n, "servers "+list(l.Servers), "servers "+list(l.Servers))
	})
	d.leavers, d.histories = leaversOf(old, new), historiesOf(old, new)
	pairs(old.Clusters, new.Clusters, d.cluster)
	pairs(old.Endpoints, new.Endpoints, func(o, n *Endpoint) {
		e := cmp.Or(n, o)
		endpointKeys.change(&d, byName("endpoints", e.Name), o, n, "store "+e.Store, "clients no longer find it")
	})
	d.virtualHosts(old, new)
	d.links(old, new)
	d.security(old.Security, new.Security)
	return d.changes
}

// DiffWithoutMoves is [Diff] as releases up to 0.2.0 apply it: a store that new lists in another cluster is
// deleted, and created there.
func DiffWithoutMoves(old, new *Realm) []Change {
	kept := WithoutLeavers(old, new)
	if kept == old {
		return Diff(old, new)
	}
	return append(Diff(kept, new), Diff(old, kept)...)
}

// Adopting marks, in a list of changes, the durables that are adopted instead of
// created: those that subscribers have created and for which CheckMade found no
// problem.
func Adopting(changes []Change, made []Made) []Change {
	byPath := make(map[string]Made, len(made))
	for _, m := range made {
		byPath[madePath(m.Cluster, m)] = m
	}
	changes = slices.Clone(changes)
	for i := range changes {
		if m, ok := byPath[changes[i].Path]; ok && changes[i].Action == Create {
			changes[i].Detail = oneLine(fmt.Sprintf("%s, %s: adopts the durable that a subscriber made, with what is pending", m.Kind, matching(m.Matcher)))
		}
	}
	return changes
}

// madePath returns the path of a durable in changes.
func madePath(cluster string, m Made) string {
	return clusterPath(cluster) + "." + byName("stores", m.Store) + "." + byName("durables", m.Name)
}

// differ collects changes, and the details of the present one.
type differ struct {
	changes     []Change
	details     []string
	destroys    bool
	leavers     leavers
	histories   histories
	template    Template // whose rules are compared, as it was; its durables may have rules of their own
	keepsFailed bool     // the store that is compared has a built-in store for dead letters afterwards
}

// set records a field that differs.
func (d *differ) set(key string, from, to any) {
	if from != to {
		d.details = append(d.details, fmt.Sprintf("%s: %s -> %s", key, orNone(from), orNone(to)))
	}
}

func orNone(v any) string { return cmp.Or(fmt.Sprint(v), "none") }

// flush turns the recorded fields into one change.
func (d *differ) flush(path string, a Action) {
	if len(d.details) > 0 {
		d.changes = append(d.changes, Change{Path: path, Action: a, Detail: oneLine(strings.Join(d.details, ", ")), Destroys: d.destroys})
		d.details, d.destroys = nil, false
	}
}

func (d *differ) add(path string, a Action, destroys bool, format string, args ...any) {
	d.changes = append(d.changes, Change{Path: path, Action: a, Detail: oneLine(fmt.Sprintf(format, args...)), Destroys: destroys})
}

// pairs calls f for each name: first for the names in new, in its order, then for those
// only in old. If one side lacks the name, its argument is nil.
func pairs[T element](old, new []T, f func(old, new *T)) {
	before := make(map[string]*T, len(old))
	for i := range old {
		before[old[i].name()] = &old[i]
	}
	stays := make(map[string]bool, len(new))
	for i := range new {
		n := new[i].name()
		stays[n] = true
		f(before[n], &new[i])
	}
	for i := range old {
		if !stays[old[i].name()] {
			f(&old[i], nil)
		}
	}
}

// change records what happens to an element that has no lists to compare. created describes a new
// element, and deleted says what its deletion means.
func (t keyTable[T]) change(d *differ, path string, old, new *T, created, deleted string) {
	switch {
	case old == nil:
		d.add(path, Create, false, "%s", created)
	case new == nil:
		d.add(path, Delete, false, "%s", deleted)
	default:
		t.compare(d, old, new)
		d.flush(path, Update)
	}
}

func (d *differ) cluster(old, new *Cluster) {
	switch {
	case old == nil:
		hosts := textsOf(new.Services, func(s Service) string { return s.Name + " " + asReader(&s) + "on " + s.Server })
		d.add(clusterPath(new.Name), Create, false, "%s, %sservices %s", new.Durability, inSites(new), strings.Join(hosts, ", "))
		old = &Cluster{Name: new.Name}
	case new == nil:
		d.add(clusterPath(old.Name), Delete, len(old.Stores) > 0, "its %d stores go with it, also those that other clusters list now", len(old.Stores))
		new = &Cluster{Name: old.Name}
	default:
		clusterKeys.compare(d, old, new)
		d.flush(clusterPath(new.Name), Update)
		pairs(old.Services, new.Services, func(o, n *Service) {
			if o != nil && n != nil {
				d.set("durability", old.DurabilityOf(o), new.DurabilityOf(n))
			}
			s := cmp.Or(n, o)
			serviceKeys.change(d, clusterPath(new.Name)+"."+byName("services", s.Name), o, n, asReader(s)+"on server "+s.Server, "on server "+s.Server)
		})
	}
	d.leavers.pairs(old, new, func(from *Cluster, o, n *Store, losesLetters bool) {
		d.set("cluster", from.Name, new.Name)
		if o != nil && n != nil && (o.Durability != n.Durability || from != old) {
			d.set("durability", from.Class(o), new.Class(n))
		}
		if losesLetters {
			d.set("dead letters", "all kept", "only within retention")
			d.destroys = true
		}
		d.keepsFailed = n == nil || new.BuiltinLettersOf(n) != "" // as in Deletions
		d.store(clusterPath(new.Name), o, n)
	})
}

// inSites describes the sites of a new cluster, before other words.
func inSites(c *Cluster) string {
	if len(c.Sites) == 0 {
		return ""
	}
	return fmt.Sprintf("active in site %s, standby %s in site %s, ", c.Sites[0], c.Standby, c.Sites[1])
}

func clusterPath(name string) string { return byName("clusters", name) }

func byName(what, name string) string { return what + "[" + oneLine(name) + "]" }

// asReader says that a service is a read replica, before other words.
func asReader(s *Service) string {
	switch {
	case s.Reader && s.Durability == Memory:
		return "as a read replica in memory "
	case s.Reader:
		return "as a read replica "
	}
	return ""
}

func (d *differ) store(path string, old, new *Store) {
	switch {
	case old == nil:
		d.add(path+"."+byName("stores", new.Name), Create, false, "publisher_mode %s", new.PublisherMode)
		old = &Store{Name: new.Name}
	case new == nil:
		d.add(path+"."+byName("stores", old.Name), Delete, true, "its messages and durables go with it")
		new = &Store{Name: old.Name}
	default:
		storeKeys.compare(d, old, new)
		if d.histories.tighter(old, new) {
			d.details = append(d.details, "deletes retained messages beyond the store's limit")
			d.destroys = true
		}
		d.flush(path+"."+byName("stores", new.Name), Update)
	}
	path += "." + byName("stores", new.Name)
	renamed := newcomers(old, new)
	pairs(old.Durables, new.Durables, func(o, n *Durable) {
		x := cmp.Or(n, o)
		switch at, name := path+"."+byName("durables", x.Name), renamed[wanted{x.Kind, x.Matcher}]; {
		case n != nil:
			durableKeys.change(d, at, o, n, fmt.Sprintf("%s, %s, from now on", n.Kind, matching(n.Matcher)), "")
		case name != "":
			d.add(at, Delete, true, "renaming a durable deletes its stored data: %q starts empty", name)
		default:
			d.add(at, Delete, true, "what it has not delivered is lost to its subscribers")
		}
	})
	pairs(old.Templates, new.Templates, func(o, n *Template) {
		d.template = *cmp.Or(o, n)
		at := path + "." + byName("templates", d.template.Name)
		if n == nil && (&Deletion{keepsFailed: d.keepsFailed}).cuts(&o.Rules, &Rules{}, *o) {
			d.add(at, Delete, true, "durables made from it stay, and may delete the messages that its rules have kept")
			return
		}
		templateKeys.change(d, at, o, n, d.template.Kind.String(), "durables made from it stay")
	})
	d.template = Template{}
}

// wanted is what a durable keeps.
type wanted struct {
	kind    Kind
	matcher string
}

// newcomers returns the first new durable that keeps each of these. A deleted durable that kept the
// same probably has that name now.
func newcomers(old, new *Store) map[wanted]string {
	known := make(map[string]bool, len(old.Durables))
	for i := range old.Durables {
		known[old.Durables[i].Name] = true
	}
	names := map[wanted]string{}
	for _, n := range new.Durables {
		if w := (wanted{n.Kind, n.Matcher}); !known[n.Name] && names[w] == "" {
			names[w] = n.Name
		}
	}
	return names
}

func matching(matcher string) string {
	if matcher == "" {
		return "all messages"
	}
	return "messages that match " + matcher
}

func (d *differ) subscribers(old, new map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(new)) {
		d.set("subscribers."+name, old[name], new[name])
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if _, stays := new[name]; !stays {
			d.set("subscribers."+name, old[name], "")
		}
	}
}

func (d *differ) security(old, new *Security) {
	switch {
	case old == nil && new == nil:
		return
	case old == nil:
		d.add("security", Create, false, "everything that it does not grant is denied from now on")
		old = &Security{}
	case new == nil:
		d.add("security", Delete, false, "everyone who can connect may do everything from now on")
		return
	}
	pairs(old.Roles, new.Roles, func(o, n *Role) {
		r := cmp.Or(n, o)
		roleKeys.change(d, byName("security.roles", r.Name), o, n, orNone(spaced(r.Allow)), "")
	})
	pairs(old.Users, new.Users, func(o, n *User) {
		u := cmp.Or(n, o)
		userKeys.change(d, byName("security.users", u.Name), o, n, u.rights(), "")
	})
	pairs(old.Issuers, new.Issuers, func(o, n *Issuer) {
		i := cmp.Or(n, o)
		writtenIssuerKeys.change(d, byName("security.issuers", i.URL), o, n, "audience "+strings.Join(i.AllAudiences(), " or "), "its tokens are refused")
	})
}

// rights describes what a user has.
func (u *User) rights() string {
	var parts []string
	if u.Tags != "" {
		parts = append(parts, "tags "+list(tagsOf(u.Tags)))
	}
	if len(u.Roles) > 0 {
		parts = append(parts, "roles "+list(u.Roles))
	}
	if len(u.Allow) > 0 {
		parts = append(parts, spaced(u.Allow))
	}
	return cmp.Or(strings.Join(parts, ", "), "no permissions")
}
