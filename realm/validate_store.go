package realm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/message"
)

func (c checker) store(path string, s *Store) {
	c.choice(join(path, "publisher_mode"), uint8(s.PublisherMode), modeWords)
	c.compression(path, s.Compression)
	c.notNegative(join(path, "byte_limit"), s.ByteLimit)
	c.notNegative(join(path, "message_limit"), s.MessageLimit)
	c.notNegative(join(path, "dynamic_durable_limit"), s.DynamicDurableLimit)
	c.messageSize(join(path, "max_message_size"), s.MaxMessageSize)
	if s.RefuseUnwanted && s.PublisherMode == NoConfirm {
		c.errorf(join(path, "unwanted"), "is refuse, and publishers would not learn of a refusal with publisher_mode: noconfirm; remove one of them")
	}
	c.windows(join(path, "read_write"), s.ReadWrite)
	c.retention(path, s)
	durables, template := newNames("durable", "a store"), s.templateFinder()
	for i := range s.Durables {
		at, d := fmt.Sprintf("%s.durables[%d]", path, i), &s.Durables[i]
		c.unique(durables, join(at, "name"), d.Name)
		_, known := template(d.Template)
		if named := join(at, "template"); !known && (d.Template != "" || c.source.has(named)) {
			c.errorf(named, "store %q has no template %q; %s", s.Name, d.Template, didYouMean(d.Template, "templates", templateNames(s)))
		} else {
			c.kind(at, d.Kind)
		}
		c.within(join(at, "prefetch"), int64(d.Prefetch), 1, MaxPrefetch)
		c.selection(at, &d.Matcher, &d.Subjects, c.offered[s.Name])
		c.rules(at, d.Kind, &d.Rules)
		if d.DurableTTL != 0 {
			c.errorf(join(at, durableTTL), "is for templates; remove it, because a durable exists as long as the definition lists it")
		}
	}
	templates := newNames("template", "a store")
	for i, t := range s.Templates {
		at := fmt.Sprintf("%s.templates[%d]", path, i)
		c.unique(templates, join(at, "name"), t.Name)
		c.kind(at, t.Kind)
		c.within(join(at, "prefetch"), int64(t.Prefetch), 1, MaxPrefetch)
		c.rules(at, t.Kind, &t.Rules)
		c.ownRules(at, &t)
		if _, builtin := Builtin(t.Name); builtin && laterTemplate(t.Name) {
			// Definitions of earlier versions may have it, and stay valid.
			c.warnf(join(at, "name"), "%q hides the built-in template of that name; choose another name", t.Name)
		} else if builtin {
			c.errorf(join(at, "name"), "%q is built in; choose another name", t.Name)
		}
	}
}

func (c checker) messageSize(path string, size int64) {
	if size < 1 || size > message.HardMaxMessageSize {
		c.errorf(path, "is %s; use 1 byte to %s", FormatSize(size), FormatSize(message.HardMaxMessageSize))
	}
}

func (c checker) notNegative(path string, value int64) {
	if value < 0 {
		c.errorf(path, "is %d; write a number from 0 (no limit) on", value)
	}
}

func (c checker) kind(path string, k Kind) {
	path = join(path, "type")
	switch {
	case k == 0 && !c.source.has(path):
		c.errorf(path, "is missing; choose one of %s", list(kindWords))
	case !known(uint8(k), kindWords):
		c.errorf(path, "%s; choose one of %s", k, list(kindWords))
	}
}

func (c checker) endpoint(path string, r *Realm, stores map[string]*indexedStore, e *Endpoint) {
	at := join(path, "store")
	if e.Store == "" {
		c.errorf(at, "is missing; name the store that the endpoint leads to")
		return
	}
	store := stores[e.Store]
	if store == nil {
		c.errorf(at, "there is no store %q; %s", e.Store, didYouMean(e.Store, "stores", storeNames(r)))
		return
	}
	c.templates(path, store, e.Templates)
	if at := join(path, "default_durable"); e.DefaultDurable != "" {
		c.static(at, store, e.DefaultDurable)
	} else if c.source.has(at) {
		c.errorf(at, "is empty; name a durable of store %q or remove the key", store.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Subscribers)) {
		at := join(join(path, "subscribers"), name)
		if c.name(at, name, "subscriber") {
			c.static(at, store, e.Subscribers[name])
		}
	}
	c.reach(join(path, "durables"), store, e)
}

// static checks that a name belongs to a static durable of the store.
func (c checker) static(path string, s *indexedStore, name string) {
	if s.durables[name] == nil {
		c.errorf(path, "store %q has no durable %q; %s", s.Name, name, didYouMean(name, "its durables", namesOf(s.Durables)))
	}
}

// templates checks the templates of an endpoint.
func (c checker) templates(path string, s *indexedStore, templates []string) {
	ofKind := make([]string, len(kindWords)+1)
	for i, name := range templates {
		at := join(path, "template")
		if !c.source.has(at) {
			at = fmt.Sprintf("%s.templates[%d]", path, i)
		}
		t, ok := s.templates[name]
		if !ok {
			t, ok = Builtin(name)
		}
		if !ok {
			c.errorf(at, "store %q has no template %q; %s", s.Name, name, didYouMean(name, "templates", templateNames(s.Store)))
			continue
		}
		if !known(uint8(t.Kind), kindWords) {
			continue // reported at its definition
		}
		if other := ofKind[t.Kind]; other != "" {
			c.errorf(at, "%q makes %s durables as %q does; keep one template of each type", name, t.Kind, other)
			continue
		}
		ofKind[t.Kind] = name
	}
}

func templateNames(s *Store) []string {
	return append(namesOf(s.Templates), BuiltinStandard, BuiltinShared, BuiltinLastValue, BuiltinMap, BuiltinPubSub)
}

func storeNames(r *Realm) (names []string) {
	for i := range r.Clusters {
		names = append(names, namesOf(r.Clusters[i].Stores)...)
	}
	return names
}
