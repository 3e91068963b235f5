package realm

import (
	"cmp"
	"fmt"
	"slices"
)

// A stored document must always mean the same, so [Parse] reads a missing key as release 0.6 did: a limit drops the
// oldest messages, a full store cuts its history, maps share their values, and failed messages are deleted.
// No user has asked for these losses.
//
// So the server writes the safe value into each document that a user applies, as it does with short forms. The invariant:
// an element has the old behaviour only if the document names it, or if the present document leaves that choice open too.
// Only a document from before level 5 can have open choices, and perdure realm upgrade closes them.
//
// For example, {name: jobs, message_limit: 10} is stored with discard: refuse if the durable is new. If it comes
// from 0.6, it stays as it is and drops messages, until the operator adds a discard or upgrades the realm.

// ChoiceKind is what a [Choice] is about.
type ChoiceKind uint8

// The kinds of choices.
const (
	DurableLimit   ChoiceKind = iota // what a listed durable does at its limit
	TemplateLimit                    // the same for the durables of a template
	LinkLimit                        // the same for the backlog of a link
	RetentionLimit                   // what a limited store does with a retention that has only a time
	StoreMaps                        // whether the maps of a store are independent
	FailedMessages                   // whether a part of a cluster has its built-in store for dead letters
)

// Choice is an element with the behaviour of release 0.6.
type Choice struct {
	Kind  ChoiceKind
	Store string // empty for a link; the built-in store for FailedMessages
	Name  string // of the durable, template or link
}

// placedChoice is a choice with the position of its element.
type placedChoice struct {
	Choice
	cluster, store, item int
	class                Durability // for FailedMessages: the key durability of the built-in store
}

// Key returns the key that makes the choice, with its old and its safe value. FailedMessages has none.
func (c Choice) Key() (key, old, safe string) {
	switch c.Kind {
	case FailedMessages:
		return "", "", ""
	case StoreMaps:
		return "maps", "shared", "independent"
	}
	return "discard", "oldest", "refuse"
}

// String names the element.
func (c Choice) String() string {
	switch c.Kind {
	case DurableLimit:
		return fmt.Sprintf("durable %s of store %s", quote(c.Name), quote(c.Store))
	case TemplateLimit:
		return fmt.Sprintf("template %s of store %s", quote(c.Name), quote(c.Store))
	case LinkLimit:
		return "link " + quote(c.Name)
	case RetentionLimit:
		return "the retention of store " + quote(c.Store)
	}
	return "store " + quote(c.Store)
}

// OpenChoices returns the elements that have the behaviour of release 0.6 although the document does not name it.
// r is a result of [Parse].
func (r *Realm) OpenChoices() (open []Choice) {
	for _, c := range r.choices(false) {
		open = append(open, c.Choice)
	}
	return open
}

// choices returns the elements with the old behaviour whose document names it, or those whose document does not.
func (r *Realm) choices(named bool) (list []placedChoice) {
	virtual := r.VirtualStores()
	for i := range r.Clusters {
		c := &r.Clusters[i]
		var classes []Durability
		for j := range c.Stores {
			s := &c.Stores[j]
			if virtual[s.Name] != nil || IsBuiltinLetters(s.Name) {
				continue
			}
			list = append(list, s.choices(i, j)...)
			if class := c.ownClass(s); !slices.Contains(classes, class) {
				classes = append(classes, class)
			}
		}
		for _, class := range classes {
			if name := c.builtinLetters(class); c.Store(name) == nil {
				list = append(list, placedChoice{Choice: Choice{Kind: FailedMessages, Store: name}, cluster: i, class: class})
			}
		}
	}
	for i, l := range r.Links {
		if limits := l.Limits(); limits.DropsOldest() {
			list = append(list, placedChoice{Choice: Choice{Kind: LinkLimit, Name: l.Name}, item: i})
		}
	}
	return slices.DeleteFunc(list, func(c placedChoice) bool { return c.isNamed(&r.source) != named })
}

// choices returns those of a store at a position. A durable follows the choice of its template, if that has one.
func (s *Store) choices(cluster, store int) (list []placedChoice) {
	add := func(kind ChoiceKind, name string, item int) {
		list = append(list, placedChoice{Choice: Choice{kind, s.Name, name}, cluster: cluster, store: store, item: item})
	}
	if !s.IndependentMaps {
		add(StoreMaps, "", 0)
	}
	if limited := s.ByteLimit > 0 || s.MessageLimit > 0; limited && s.Retention.onlyTime() && !s.Retention.Refuse {
		add(RetentionLimit, "", 0)
	}
	for i, t := range s.Templates {
		if t.DropsOldest() && !t.Kind.Current() {
			add(TemplateLimit, t.Name, i)
		}
	}
	template := s.templateFinder()
	for i, d := range s.Durables {
		t, _ := template(d.Template)
		kind := cmp.Or(d.Kind, t.Kind)
		if all := d.over(t.Rules, kind, d.Off); all.DropsOldest() && !t.DropsOldest() && !kind.Current() {
			add(DurableLimit, d.Name, i)
		}
	}
	return list
}

// steps returns the way to the mapping that takes the key of the choice, or to the cluster that takes its store.
func (c placedChoice) steps() []step {
	cluster, store := step{"clusters", c.cluster}, step{"stores", c.store}
	switch c.Kind {
	case DurableLimit:
		return []step{cluster, store, {"durables", c.item}}
	case TemplateLimit:
		return []step{cluster, store, {"templates", c.item}}
	case LinkLimit:
		return []step{{"links", c.item}}
	case RetentionLimit:
		return []step{cluster, store, {"retention", -1}}
	case StoreMaps:
		return []step{cluster, store}
	}
	return []step{cluster}
}

// noteNamedChoices records the choices that the document names, while each element is still at its position in the document.
func (r *Realm) noteNamedChoices() {
	named := map[Choice]bool{}
	for _, c := range r.choices(true) {
		named[c.Choice] = true
	}
	r.source.named = named
}

func (c placedChoice) isNamed(s *source) bool {
	if s.named != nil {
		return s.named[c.Choice]
	}
	key, _, _ := c.Key()
	u := usage{within: c.steps()}
	return key != "" && s.has(u.path(key))
}

// makeSafe gives the safe value to the elements of r that leave it open, unless the present definition does so too.
// r has no defaults yet.
func (c *collector) makeSafe(r *Realm) {
	if !c.site.SafeDefaults {
		return
	}
	r.source = c.source // it tells which keys the document names
	for _, choice := range r.choices(false) {
		c.source.defaults = true
		if !c.site.open[choice.Choice] {
			choice.setSafe(r)
			c.madeSafe = append(c.madeSafe, choice)
		}
	}
	for _, choice := range r.lettersLeftBehind(c.site.Present, c.site.Moving) {
		c.source.defaults = true
		choice.setSafe(r)
		c.madeSafe = append(c.madeSafe, choice)
	}
}

func (c placedChoice) setSafe(r *Realm) {
	if c.Kind == LinkLimit {
		r.Links[c.item].DiscardRefuse = true
		return
	}
	cluster := &r.Clusters[c.cluster]
	if c.Kind == FailedMessages {
		cluster.Stores = append(cluster.Stores, Store{Name: c.Store, Durability: c.class, ByteLimit: builtinLettersLimit})
		return
	}
	switch s := &cluster.Stores[c.store]; c.Kind {
	case DurableLimit:
		s.Durables[c.item].DiscardRefuse = true
	case TemplateLimit:
		s.Templates[c.item].DiscardRefuse = true
	case RetentionLimit:
		s.Retention.Refuse = true
	case StoreMaps:
		s.IndependentMaps = true
	}
}

// write puts the safe or the old value into the tree of a valid document without short forms.
func (c placedChoice) write(root *node, safe bool) {
	n := root.below(c.steps())
	switch key, old, new := c.Key(); {
	case c.Kind == FailedMessages:
		if n.child("stores") == nil {
			n.add("stores", "")
		}
		stores := n.child("stores")
		if stores.shape != sequence { // the cluster's last store has moved away
			*stores = node{shape: sequence, at: stores.at}
		}
		stores.items = append(stores.items, c.builtinNode())
	case safe:
		n.add(key, new)
	case n.child(key) == nil:
		n.add(key, old)
	}
}

// builtinNode returns the built-in store of a choice about FailedMessages, as a document lists it.
func (c placedChoice) builtinNode() *node {
	store := &node{shape: mapping, flow: true}
	store.add("name", c.Store)
	if c.class != 0 {
		store.add("durability", c.class.String())
	}
	store.add("byte_limit", FormatSize(builtinLettersLimit))
	return store
}

// below returns the node to which some steps lead. It must exist.
func (n *node) below(steps []step) *node {
	for _, s := range steps {
		n = n.child(s.key)
		if s.index >= 0 {
			n = n.items[s.index]
		}
	}
	return n
}

// add gives a mapping another key.
func (n *node) add(key, value string) {
	n.entries = append(n.entries, entry{key, n.at, &node{shape: text, text: value, plain: true, at: n.at}})
}

// makeSafe gives the safe values to a new store, and to the mapping that describes it.
func (s *Store) makeSafe(n *node) {
	alone := &Realm{Clusters: []Cluster{{Stores: []Store{*s}}}}
	for _, c := range s.choices(0, 0) {
		key, _, safe := c.Key()
		if owner := n.below(c.steps()[2:]); owner.child(key) == nil {
			owner.add(key, safe)
			c.setSafe(alone)
		}
	}
	*s = alone.Clusters[0].Stores[0]
	for i, d := range n.itemsOf("durables") {
		if stored, changed := storedMatcher(s.Durables[i].Matcher, ""); changed {
			s.Durables[i].Matcher, d.child("matcher").text = stored, stored
		}
	}
}

// withOpenChoices returns the site with the open choices of its present definition.
func (s Site) withOpenChoices() Site {
	if !s.SafeDefaults || s.Document == nil || s.Present == nil || len(s.Present.joined().choices(false)) == 0 {
		return s // most realms have no old behaviour, and reading their document again is costly
	}
	present, err := Parse("", s.Document)
	if err != nil {
		return s
	}
	s.open = map[Choice]bool{}
	for _, c := range present.OpenChoices() {
		s.open[c] = true
	}
	return s
}
