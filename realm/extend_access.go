package realm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// SetAccess returns a stored document with further virtual hosts, and with other users. Of a virtual host it takes the name and the cluster.
// Of a user it takes the grants and the tags, which replace those in the document. The result has the form of [Format], with all comments.
func SetAccess(file string, document []byte, hosts []VirtualHost, users []User) ([]byte, error) {
	out, err := EditAccess(file, document, func(r *Realm) error {
		if r.Security == nil && len(users) > 0 {
			return errors.New("the realm definition has no section security, so it takes no grants; add one with perdure realm edit")
		}
		r.setAccess(hosts, users)
		return nil
	})
	if out == nil && err == nil {
		return document, nil
	}
	return out, err
}

// EditAccess returns a stored document in which edit has added, changed or removed users, their tags, the grants of users and roles, and virtual hosts.
// Of a virtual host, it may set the name, the cluster, the byte limit, the description and the tags.
// edit must replace the slices of a grant, and not change them. It may ask the section security until it adds a user or a pattern.
// The result has the form of [Format], with all comments. If the definition stays as it is, the result is nil.
func EditAccess(file string, document []byte, edit func(*Realm) error) ([]byte, error) {
	r, err := Parse(file, document)
	if err != nil {
		return nil, err
	}
	return r.editAccess(file, document, edit)
}

// ReadWithAdministrator is [Site.Read], and adds a user who may do everything, so data need not give anyone write-realm.
// A user that data lists keeps its grants, which must include write-realm.
// A site without core servers only checks data, as [ReadOffline] does, and adds nothing.
func (s Site) ReadWithAdministrator(file string, data []byte, name string) (*Realm, []byte, error) {
	s.getsWriter, s.offline = true, len(s.Core) == 0
	s.SafeDefaults = s.SafeDefaults || s.offline
	r, document, err := s.Read(file, data)
	if err != nil {
		return nil, nil, err
	}
	listed := r.Security != nil && indexOf(r.Security.Users, name) >= 0
	if listed && !r.Security.Allows(Subject{Name: name}, MayWriteRealm, Object{}) {
		return nil, nil, fmt.Errorf("the definition lists the first user, %q, without write-realm; grant that, or choose another first user", name)
	}
	if listed || s.offline {
		return r, document, nil
	}
	first := User{Name: name, Allow: []Grant{
		{May: []Permission{MayWriteRealm}},
		{May: []Permission{MayAdminister, MayCoordinate}, Clusters: []string{"*"}},
		{May: []Permission{MayPublish, MaySubscribe, MayCreateDurables, MayBrowse}, Endpoints: []string{"*"}},
	}}
	document, err = r.editAccess(file, document, func(r *Realm) error {
		r.setAccess(nil, []User{first})
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return Read(file, document)
}

// editAccess edits the document of r.
func (r *Realm) editAccess(file string, document []byte, edit func(*Realm) error) ([]byte, error) {
	next := r.listed().Clone()
	if s := next.Security; s != nil {
		for i := range s.Users {
			s.Users[i].Allow = slices.Clone(s.Users[i].Allow)
		}
		for i := range s.Roles {
			s.Roles[i].Allow = slices.Clone(s.Roles[i].Allow)
		}
		s.patterns = r.Security.patterns
		s.index(next.VirtualHosts)
	}
	if err := edit(next); err != nil {
		return nil, err
	}
	want, err := Marshal(next)
	if err != nil {
		return nil, err
	}
	if string(want) == writtenRealmKeys.inLines(r.listed())+"\n" { // Marshal would refuse a first definition that lacks its administrator
		return nil, nil
	}
	typed, err := decodeText(Portable(document))
	if err != nil {
		return nil, err
	}
	out, err := canonicalAfter(typed, Site{}.collector(file), func(root *node) bool {
		followAccess(root, r, next)
		return true
	})
	if err != nil {
		return nil, err
	}
	again, out, err := Read(file, out)
	if err != nil {
		return nil, err
	}
	if got, err := Marshal(again); err != nil || !bytes.Equal(got, want) {
		return nil, errors.New("the text of the realm definition has an unusual form, in which nothing can be changed; simplify it with perdure realm edit")
	}
	return out, nil
}

// setAccess is the edit of SetAccess.
func (r *Realm) setAccess(hosts []VirtualHost, users []User) {
	for _, v := range hosts {
		r.VirtualHosts = append(r.VirtualHosts, VirtualHost{Name: v.Name, Cluster: v.Cluster})
	}
	for _, u := range users {
		r.Security = cmp.Or(r.Security, &Security{})
		s := r.Security
		if i := indexOf(s.Users, u.Name); i >= 0 {
			s.Users[i].Allow, s.Users[i].Tags = u.Allow, u.Tags
		} else {
			s.Users = append(s.Users, User{Name: u.Name, Allow: u.Allow, Tags: u.Tags})
		}
	}
}

// followAccess changes the tree of old's document, so that it describes next.
func followAccess(root *node, old, next *Realm) {
	if !slices.Equal(old.VirtualHosts, next.VirtualHosts) {
		name := func(v VirtualHost) string { return v.Name }
		followList(root.ensure("amqp", mapping), "vhosts", old.VirtualHosts, next.VirtualHosts, name, followHost)
	}
	if next.Security == nil {
		return
	}
	section, before := root.ensure("security", mapping), cmp.Or(old.Security, &Security{})
	followList(section, "roles", before.Roles, next.Security.Roles, func(r Role) string { return r.Name }, func(n *node, old, next Role) {
		followList(n, "allow", old.Allow, next.Allow, Grant.String, followGrant)
	})
	followList(section, "users", before.Users, next.Security.Users, func(u User) string { return u.Name }, func(n *node, old, next User) {
		n.followText("name", old.Name, next.Name)
		n.followTexts("tags", tagsOf(old.Tags), tagsOf(next.Tags))
		followList(n, "allow", old.Allow, next.Allow, Grant.String, followGrant)
	})
}

func followHost(n *node, old, next VirtualHost) {
	n.followText("name", old.Name, next.Name)
	n.followText("cluster", old.Cluster, next.Cluster)
	n.followText("byte_limit", unlessZero(FormatSize)(old.ByteLimit), unlessZero(FormatSize)(next.ByteLimit))
	n.followText("description", old.Description, next.Description)
	n.followTexts("tags", tagsOf(old.Tags), tagsOf(next.Tags))
}

func followGrant(n *node, old, next Grant) {
	n.followTexts("may", textsOf(old.May, Permission.String), textsOf(next.May, Permission.String))
	n.followTexts("endpoints", old.Endpoints, next.Endpoints)
	n.followTexts("stores", old.Stores, next.Stores)
	n.followTexts("clusters", old.Clusters, next.Clusters)
	n.followText("vhost", old.VHost, next.VHost)
	for r := ToConfigure; r <= ToRead; r++ {
		n.followText(r.String(), old.Pattern(r), next.Pattern(r))
	}
}

// followList gives a key of a mapping the items of next. An item that keeps its id keeps its node, and so its comments. A new item follows from the zero value.
func followList[T any](owner *node, key string, old, next []T, id func(T) string, follow func(n *node, old, next T)) {
	if len(next) == 0 {
		if len(old) > 0 {
			owner.remove(key)
		}
		return
	}
	list, places := owner.ensure(key, sequence), make(map[string][]int, len(old))
	for i, item := range old {
		places[id(item)] = append(places[id(item)], i)
	}
	nodes := list.items
	list.items = nil
	for _, item := range next {
		name := id(item)
		if at := places[name]; len(at) > 0 && at[0] < len(nodes) {
			places[name] = at[1:]
			list.items = append(list.items, nodes[at[0]])
			follow(nodes[at[0]], old[at[0]], item)
		} else {
			follow(list.appendMapping(), *new(T), item)
		}
	}
}

func (n *node) followText(key, old, next string) {
	switch {
	case old == next:
	case next == "":
		n.remove(key)
	default:
		value := n.ensure(key, text)
		value.text, value.plain = next, false
	}
}

func (n *node) followTexts(key string, old, next []string) {
	if !slices.Equal(old, next) {
		n.remove(key)
		n.appendTexts(key, next)
	}
}

func (n *node) remove(key string) {
	n.entries = slices.DeleteFunc(n.entries, func(e entry) bool { return e.key == key })
}

// ensure returns the value of a key, which it adds if the mapping lacks it. An empty value gets the shape.
func (n *node) ensure(key string, kind shape) *node {
	value := n.child(key)
	if value == nil {
		value = &node{}
		n.entries = append(n.entries, entry{key: key, value: value})
	}
	value.shape = kind
	return value
}

func (n *node) appendMapping() *node {
	added := &node{shape: mapping, flow: true}
	n.items = append(n.items, added)
	return added
}

func (n *node) appendTexts(key string, values []string) {
	for _, value := range values {
		all := n.ensure(key, sequence)
		all.flow, all.items = true, append(all.items, &node{shape: text, text: value})
	}
}
