package realm

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perdure/perdure/message"
)

// A user's document may have short forms. Each is an error for [Parse], and so for every earlier release:
//
//   - A cluster without the key services.
//   - The key endpoint of a store.
//   - templates: usual, in an endpoint.
//   - The key vhosts of a grant.
//   - A matcher as a mapping.
//   - A bare true or false in a new matcher. It is no error for [Parse], but has another meaning there: see [message.Matcher.Stored].
//   - One value in place of a list.
//
// An expander replaces them in the tree of the document, before the decoder reads it. So all checks apply
// to the long form, and name the lines of the short one. Servers store only the long form. Logs, backups,
// earlier releases and the functions that edit a document never see a short one.

// usualWord stands for usualTemplates.
const usualWord = "usual"

// usualTemplates let subscribers create durables of every type.
var usualTemplates = []string{BuiltinStandard, BuiltinShared, BuiltinLastValue, BuiltinMap}

// Site is the realm that is to get a definition. It supplies the services of clusters that list none.
type Site struct {
	// Core has the names of the core servers. A new cluster gets a service on each.
	Core []string
	// Present is the definition to replace, or nil. Its clusters keep their services. So applying the
	// same file again never moves data, and never undoes the replacement of a server.
	Present *Realm
	// Document is the stored document of Present. Without it, no element keeps an old default.
	Document []byte
	// SafeDefaults says that missing keys get their safe values, as from level 5 on: see defaults.go.
	SafeDefaults bool
	// Moving says that a store of Present is still being copied.
	Moving bool

	open       map[Choice]bool // of Document
	offline    bool            // see ReadOffline
	getsWriter bool            // ReadWithAdministrator adds a user who may change the realm
}

// HasShortForms reports whether the document that was read has short forms, or leaves out keys that get safe defaults.
// The document to store then depends on the [Site].
func (r *Realm) HasShortForms() bool { return r.source.short || r.source.defaults }

// expander replaces the short forms of a tree. It ignores nodes of the wrong shape: the decoder reports them.
type expander struct {
	*collector
	present map[string]*Cluster // of the site, by name
	sites   []Location          // of the document, without names
	taken   map[string]bool     // names of endpoints
	own     []*node             // endpoints of stores
	room    int                 // bytes; new text takes at least its own length of it
}

// expand replaces the short forms of a tree. It returns false if the result would be too large.
func expand(root *node, c *collector) bool {
	x := &expander{collector: c, present: map[string]*Cluster{}, taken: map[string]bool{}, room: MaxDocument}
	x.lists(root, knownKeys())
	x.grants(root)
	x.sites = sitesOf(root)
	if present := c.site.Present; present != nil {
		for i := range present.Clusters {
			x.present[present.Clusters[i].Name] = &present.Clusters[i]
		}
	}
	for _, endpoint := range root.itemsOf("endpoints") {
		x.taken[endpoint.name()] = true
		x.templates(endpoint)
	}
	kept := c.site.Present.matchers()
	for i, link := range root.itemsOf("links") {
		x.matcher(link)
		x.booleans(fmt.Sprintf("links[%d]", i), link, kept[matcherOwner{name: link.name()}])
	}
	for i, cluster := range root.itemsOf("clusters") {
		x.services(i, cluster)
		for j, store := range cluster.itemsOf("stores") {
			for _, n := range slices.Concat(store.itemsOf("durables"), store.itemsOf("templates")) {
				x.matcher(n)
			}
			for k, n := range store.itemsOf("durables") {
				x.booleans(fmt.Sprintf("clusters[%d].stores[%d].durables[%d]", i, j, k), n, kept[matcherOwner{store.name(), n.name()}])
			}
			if store.child("endpoint") != nil && x.room >= 0 {
				x.endpoint(fmt.Sprintf("clusters[%d].stores[%d].endpoint", i, j), store)
			}
		}
		if x.room < 0 {
			c.errorAt(cluster.at, "", "has more than %s with its short forms written out; split the realm", FormatSize(MaxDocument))
			return false
		}
	}
	if len(x.own) > 0 {
		if root.child("endpoints") == nil {
			x.put(root, "endpoints", &node{})
		}
		if list := root.child("endpoints"); list.shape == null || list.shape == sequence {
			list.shape, list.flow, list.items = sequence, false, append(list.items, x.own...)
		}
	}
	return true
}

// services gives services to a cluster that lists none.
func (x *expander) services(index int, cluster *node) {
	if cluster.shape != mapping || cluster.child("services") != nil {
		return
	}
	x.source.short = true
	path, name, core := fmt.Sprintf("clusters[%d].services", index), cluster.name(), x.site.Core
	var services []Service
	switch present := x.present[name]; {
	case x.site.offline:
		x.reported[path] = true // the servers decide
		return
	case len(cluster.itemsOf("sites")) > 0:
		if services = x.inSites(name, present); len(services) == 0 {
			x.reported[path] = true // the checker reports the sites
			return
		}
	case present != nil && len(present.Sites) > 0:
		x.errorAt(cluster.at, path, "are not listed, and the cluster has sites now; keep its key sites, or list the services that stay")
		return
	case present != nil:
		services = present.Services
		if on := voters(services); len(core) > 0 && !slices.Equal(on, slices.Sorted(slices.Values(core))) {
			x.warnAt(cluster.at, path, "are not listed, so the cluster keeps those on %s, although the core servers are %s; "+
				"to change them, list them as perdure realm get shows them", strings.Join(on, ", "), strings.Join(core, ", "))
		}
	case len(core) == 0:
		return // the checker asks for services
	case len(core)%2 == 0:
		x.errorAt(cluster.at, path, "are not listed, and the realm has %d core servers, an even number; list 1, 3, 5 or 7 services", len(core))
		return
	default:
		for i, server := range core {
			services = append(services, Service{Name: fmt.Sprintf("%s-%d", name, i+1), Server: server, Weight: MaxWeight})
		}
	}
	list := &node{shape: sequence}
	x.put(cluster, "services", list)
	for _, s := range services {
		list.items = append(list.items, x.service(s, cluster.at))
	}
}

// inSites returns the services of a cluster with sites that lists none. The present ones stay. A site in which
// none of them votes or stands by gets one on each of its core servers; a read replica there becomes that one.
func (x *expander) inSites(name string, present *Cluster) (services []Service) {
	if present != nil {
		services = slices.Clone(present.Services)
	}
	for _, site := range x.sites {
		if slices.ContainsFunc(services, func(s Service) bool { return !s.Reader && slices.Contains(site.Servers, s.Server) }) {
			continue
		}
		for _, server := range site.CoreServers() {
			if i := slices.IndexFunc(services, func(s Service) bool { return s.Server == server }); i >= 0 {
				services[i].Reader, services[i].Durability = false, 0
				continue
			}
			s := Service{Server: server, Weight: MaxWeight}
			for n := 1; s.Name == "" || indexOf(services, s.Name) >= 0; n++ {
				s.Name = fmt.Sprintf("%s-%d", name, n)
			}
			services = append(services, s)
		}
	}
	return services
}

// sitesOf returns the servers of the sites of a document. It returns none if the checker will refuse their number.
func sitesOf(root *node) (sites []Location) {
	texts := func(nodes []*node) []string { return textsOf(nodes, func(n *node) string { return n.text }) }
	for _, n := range root.itemsOf("sites") {
		site := Location{Servers: texts(n.itemsOf("servers")), Core: texts(n.itemsOf("core"))}
		if sites = append(sites, site); len(sites) > 2 || len(site.Servers) > maxSiteServers || len(site.CoreServers()) > MaxServices {
			return nil
		}
	}
	return sites
}

// voters returns the servers of the services with a vote, sorted.
func voters(services []Service) (servers []string) {
	for _, s := range services {
		if !s.Reader {
			servers = append(servers, s.Server)
		}
	}
	slices.Sort(servers)
	return servers
}

// service returns the node of a service, without default values.
func (x *expander) service(s Service, at position) *node {
	n := &node{shape: mapping, flow: true, at: at}
	x.put(n, "name", &node{shape: text, text: s.Name})
	x.put(n, "server", &node{shape: text, text: s.Server})
	if s.Weight != MaxWeight {
		x.put(n, "weight", &node{shape: integer, text: plain(s.Weight)})
	}
	if s.Description != "" {
		x.put(n, "description", &node{shape: text, text: s.Description})
	}
	if s.Prefer {
		x.put(n, "prefer", &node{shape: boolean, text: "true"})
	}
	if s.Reader {
		x.put(n, "voter", &node{shape: boolean, text: "false"})
	}
	if s.Durability != 0 {
		x.put(n, "durability", &node{shape: text, text: s.Durability.String()})
	}
	return n
}

// endpoint turns the key endpoint of a store into an item of endpoints. The node stays the same, so that
// its comments move with it.
func (x *expander) endpoint(path string, store *node) {
	x.source.short = true
	n, name := store.child("endpoint"), store.name()
	store.entries = slices.DeleteFunc(store.entries, func(e entry) bool {
		if e.key == "endpoint" && e.value != n {
			x.errorAt(e.at, path, "is given a second time, first in line %d; remove one", n.at.line)
		}
		return e.key == "endpoint"
	})
	switch {
	case n.shape == boolean && !strings.EqualFold(n.text, "true"):
		return
	case n.shape == boolean:
		n.shape, n.text, n.flow = mapping, "", true
	case n.shape != mapping:
		x.errorAt(n.at, path, "is %s; write true, or keys of an endpoint, such as {default_durable: billing}", n.shape)
		return
	}
	switch {
	case name == "":
		return // the checker reports the name of the store
	case n.child("name") != nil || n.child("store") != nil:
		x.errorAt(n.at, path, "gets its name and its store from store %q; remove these keys, or list it under endpoints", name)
		return
	case x.taken[name]:
		x.errorAt(n.at, path, "would be a second endpoint %q; remove one", name)
		return
	}
	x.taken[name] = true
	x.put(n, "name", &node{shape: text, text: name})
	x.put(n, "store", &node{shape: text, text: name})
	if n.child("templates") == nil && n.child("template") == nil {
		if len(store.itemsOf("templates")) > 0 {
			x.warnAt(n.at, path, "lets programs create durables only from the built-in templates; static durables are not affected. "+
				"To offer the templates of its store, name them: {templates: [NAME]}")
		}
		x.put(n, "templates", &node{shape: text, text: usualWord})
	}
	x.templates(n)
	x.own = append(x.own, n)
}

// templates replaces the word usual of an endpoint.
func (x *expander) templates(endpoint *node) {
	n := endpoint.child("templates")
	if n == nil || n.shape != text || n.text != usualWord {
		return
	}
	x.source.short = true
	n.shape, n.text, n.flow = sequence, "", true
	for _, name := range usualTemplates {
		n.items = append(n.items, &node{shape: text, text: name, at: n.at})
		x.room -= len(name)
	}
}

// matcher turns a matcher that is a mapping into its JSON.
func (x *expander) matcher(owner *node) {
	if n := owner.child("matcher"); n != nil && n.shape == mapping {
		x.source.short = true
		*n = node{shape: text, at: n.at, text: string(n.appendJSON(nil))}
	}
}

// appendJSON appends a node without white space. Numbers keep their spelling, so the parser of matchers refuses those that are not JSON.
func (n *node) appendJSON(dst []byte) []byte {
	switch n.shape {
	case null:
		return append(dst, "null"...)
	case text:
		return message.AppendText(dst, n.text)
	case sequence:
		return append(dst, "["+strings.Join(textsOf(n.items, func(item *node) string { return string(item.appendJSON(nil)) }), ",")+"]"...)
	case mapping:
		member := func(e entry) string { return string(e.value.appendJSON(append(message.AppendText(nil, e.key), ':'))) }
		return append(dst, "{"+strings.Join(textsOf(n.entries, member), ",")+"}"...)
	}
	return append(dst, strings.ToLower(n.text)...)
}

// lists turns each value below n that stands for a list into that list. known describes n, and may be nil.
func (x *expander) lists(n *node, known *schema) {
	if known == nil {
		return
	}
	if known.Else != nil && n.standsForList(known.Items) {
		x.source.short = true
		one := *n
		*n = node{shape: sequence, at: n.at, flow: one.flow || one.shape != mapping, items: []*node{&one}}
	}
	for _, item := range n.items {
		x.lists(item, known.Items)
	}
	for _, e := range n.entries {
		if e.key == "templates" && e.value.shape == text && e.value.text == usualWord {
			continue // it stands for several
		}
		x.lists(e.value, known.of(e.key))
	}
}

// likeList matches a list that lacks its brackets, its dashes, or the spaces behind them. A time such as "1 min" is one value.
var likeList = regexp.MustCompile(`,|^-\D|^\D\S*\s`)

// standsForList reports whether n can be the only item of a list. Otherwise the decoder asks for a list, which is the better
// advice for several names with commas, and for a mapping from names to items.
func (n *node) standsForList(item *schema) bool {
	if len(item.Properties) > 0 {
		return slices.ContainsFunc(n.entries, func(e entry) bool { return item.order(e.key) < len(item.Properties) })
	}
	return n.shape == integer || n.shape == float || n.shape == text && !likeList.MatchString(n.text)
}

// put gives a mapping another key. Problems of its value name the place of the mapping.
func (x *expander) put(parent *node, key string, value *node) {
	value.at = parent.at
	parent.entries = append(parent.entries, entry{key, parent.at, value})
	x.room -= len(key) + len(": , ") + len(value.text)
}

// itemsOf returns the items of the list that a mapping has under a key.
func (n *node) itemsOf(key string) []*node {
	if list := n.child(key); list != nil {
		return list.items
	}
	return nil
}

// name returns the value of the key name, or "" if that is not a valid name.
func (n *node) name() string {
	if name := n.child("name"); name != nil && name.shape == text && ValidName(name.text) == nil {
		return name.text
	}
	return ""
}

// addShortForms adds the short forms to the schema of the long ones.
func (s *schema) addShortForms() {
	endpoint, store := s.of("endpoints").Items, s.of("clusters").Items.of("stores").Items
	for _, holders := range grantHolders {
		grant := s.of("security").of(holders).Items.of("allow").Items
		names := *grant.of("endpoints")
		grant.Properties = append(grant.Properties, property{"vhosts", &names})
	}
	s.allowOne("#")
	for _, owner := range []*schema{store.of("durables").Items, s.of("links").Items} {
		matcher := owner.of("matcher")
		matcher.Type = append(matcher.Type, shapeTypes[mapping])
	}
	own := &schema{Type: types{shapeTypes[boolean], shapeTypes[mapping]}, Others: false}
	own.Properties = slices.DeleteFunc(slices.Clone(endpoint.Properties), func(p property) bool { return p.key == "name" || p.key == "store" })
	store.Properties = slices.Insert(store.Properties, 1, property{"endpoint", own})
}

// allowOne lets one item stand for each list that takes nothing else. pointer is the place of s in the whole schema.
func (s *schema) allowOne(pointer string) {
	for _, p := range s.Properties {
		p.value.allowOne(pointer + "/properties/" + p.key)
	}
	if s.Items == nil {
		return
	}
	s.Items.allowOne(pointer + "/items")
	if !slices.Contains(s.Type, shapeTypes[text]) { // Parse reads these, so servers store them as they are
		s.If, s.Else = &schema{Type: s.Type}, &schema{Ref: pointer + "/items"}
		s.Type = slices.Concat(s.Type, s.Items.Type)
	}
}
