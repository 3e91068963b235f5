package realm

import (
	"fmt"
	"slices"
	"strings"
)

// Addition is an endpoint that a realm is to have.
type Addition struct {
	Endpoint
	// Cluster gets the store of the endpoint, if no cluster has it. Empty: the store must exist.
	Cluster string
	// Definition has the keys of that store, without its name, as YAML or JSON. Empty: none.
	Definition string
	// SafeDefaults is that of a [Site], for the new store.
	SafeDefaults bool
}

// newStore returns the store that the addition describes, and its text.
func (a *Addition) newStore() (Store, item, error) {
	it := item{{key: "name", values: []string{a.Store}}}
	c := newCollector(source{file: "the definition of store " + a.Store})
	n := &node{shape: mapping}
	if strings.TrimSpace(a.Definition) != "" {
		n = readTree([]byte(a.Definition), c)
	}
	var s Store
	if n != nil {
		storeKeys.read(decoder{c}, &s)(n, "")
		if i := slices.IndexFunc(n.entries, func(e entry) bool { return e.key == "name" }); i >= 0 {
			c.errorAt(n.entries[i].at, "name", "is given separately; remove it here")
		}
		if a.SafeDefaults && c.errors == 0 {
			s.makeSafe(n)
		}
		it = append(it, itemOf(n)...)
	}
	if c.errors > 0 {
		problems := c.sorted()
		return s, nil, (*Problems)(&problems)
	}
	s.Name = a.Store
	return s, it, nil
}

// itemOf returns the keys of a mapping.
func itemOf(n *node) (it item) {
	for _, e := range n.entries {
		it = append(it, pair{key: e.key, node: e.value})
	}
	return it
}

// Lacks reports whether the endpoint must be added. It returns an error if the realm has another one
// of that name, or cannot have it. Templates, subjects and a default durable that the addition does
// not name may be any.
func (r *Realm) Lacks(a *Addition) (bool, error) {
	c, store := r.Store(a.Store)
	switch {
	case store == nil && a.Cluster == "":
		return false, fmt.Errorf("there is no store %q for endpoint %s; name a cluster, to create it there; %s", a.Store, a.Name, didYouMean(a.Store, "stores", storeNames(r)))
	case store == nil && r.Cluster(a.Cluster) == nil:
		return false, fmt.Errorf("there is no cluster %q for store %s; %s", a.Cluster, a.Store, didYouMean(a.Cluster, "clusters", namesOf(r.Clusters)))
	case store != nil && a.Cluster != "" && c.Name != a.Cluster:
		return false, fmt.Errorf("store %s exists already, in cluster %s and not in %s", a.Store, c.Name, a.Cluster)
	}
	i, virtual := indexOf(r.Endpoints, a.Name), r.VirtualStores()[a.Store]
	if i < 0 && virtual != nil {
		return false, fmt.Errorf("store %s belongs to virtual host %s, and takes no other endpoint", a.Store, virtual.Name)
	}
	if i < 0 {
		return true, nil
	}
	differs := func(what, has, wants string) (bool, error) {
		return false, fmt.Errorf("endpoint %s exists already, with the %s %q and not %q; change it with perdure realm edit", a.Name, what, has, wants)
	}
	e := &r.Endpoints[i]
	sorted := func(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ", ") }
	switch {
	case e.Store != a.Store:
		return differs("store", e.Store, a.Store)
	case len(a.Templates) > 0 && sorted(e.Templates) != sorted(a.Templates):
		return differs("templates", sorted(e.Templates), sorted(a.Templates))
	case len(a.Subjects) > 0 && sorted(e.Subjects) != sorted(a.Subjects):
		return differs("subjects", sorted(e.Subjects), sorted(a.Subjects))
	case a.DefaultDurable != "" && e.DefaultDurable != a.DefaultDurable:
		return differs("default durable", e.DefaultDurable, a.DefaultDurable)
	}
	return false, nil
}

func unusualForm(list []*Addition) error {
	return fmt.Errorf("the text of the realm definition has an unusual form, in which nothing can be added; add endpoint %s with perdure realm edit", list[0].Name)
}

// endpointList stands for the list of endpoints, where the index of a cluster stands for its list of stores.
const endpointList = -1

// group has the items that one list gets.
type group struct {
	list  int
	items []item
}

// with returns the realm with the additions, and the items that its document needs for that.
func (r *Realm) with(list []*Addition) (want *Realm, groups []group, err error) {
	want = r.listed().Clone()                    // Validate adds the stores of virtual hosts again, behind the new ones
	stores := make([][]item, len(want.Clusters)) // by cluster
	var endpoints []item
	for _, a := range list {
		if _, s := want.Store(a.Store); s == nil && r.VirtualStores()[a.Store] == nil {
			s, it, err := a.newStore()
			if err != nil {
				return nil, nil, err
			}
			i := indexOf(want.Clusters, a.Cluster)
			cluster := &want.Clusters[i]
			class := cluster.ownClass(&s)
			beginsPart := !slices.ContainsFunc(cluster.Stores, func(other Store) bool { return cluster.ownClass(&other) == class })
			cluster.Stores = append(cluster.Stores, s)
			stores[i] = append(stores[i], it)
			if a.SafeDefaults && beginsPart {
				letters := placedChoice{Choice: Choice{Kind: FailedMessages, Store: cluster.builtinLetters(class)}, cluster: i, class: class}
				letters.setSafe(want)
				stores[i] = append(stores[i], itemOf(letters.builtinNode()))
			}
		}
		want.Endpoints = append(want.Endpoints, a.Endpoint)
		it := item{{key: "name", values: []string{a.Name}}, {key: "store", values: []string{a.Store}}, {key: "templates", values: a.Templates, list: true}}
		if a.DefaultDurable != "" {
			it = append(it, pair{key: "default_durable", values: []string{a.DefaultDurable}})
		}
		if len(a.Subjects) > 0 {
			it = append(it, pair{key: "subjects", values: a.Subjects, list: true})
		}
		endpoints = append(endpoints, it)
	}
	for i, items := range stores {
		if len(items) > 0 {
			groups = append(groups, group{i, items})
		}
	}
	return want, append(groups, group{endpointList, endpoints}), want.Validate()
}

// addGroups returns a document with further items, and the ends of the lists that have got lines. root is
// the tree of the document, or nil. The caller checks the result, because a text can have any form.
func addGroups(document []byte, root *node, groups []group) ([]byte, map[int]listEnd) {
	text, mark := strings.CutPrefix(string(document), "\ufeff")
	windows := strings.Contains(text, "\r\n") && strings.Count(text, "\r\n") == strings.Count(text, "\n")
	if windows { // the YAML library counts other lines there
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	if root == nil {
		root = readTree([]byte(text), newCollector(source{}))
	}
	if root == nil {
		return document, nil
	}
	e := &edit{text: text, lines: strings.SplitAfter(text, "\n"), root: root}
	for _, g := range groups {
		if g.list == endpointList {
			e.addItems(root, "endpoints", g)
		} else if clusters := root.child("clusters"); clusters != nil && g.list < len(clusters.items) {
			e.addItems(clusters.items[g.list], "stores", g)
		}
	}
	text, ends := e.result()
	if windows {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if mark {
		text = "\ufeff" + text
	}
	return []byte(text), ends
}
