package realm

import (
	"slices"

	"github.com/perdure/perdure/message"
)

// A bare true or false in the matcher of a stored document tests only whether a field is present, as in release 0.6.
// So a server spells it as the operator truthy in each matcher that a user applies, unless the element has that member already.

// matcherOwner is a durable of a store, or a link.
type matcherOwner struct{ store, name string }

// matchers returns the matchers of the durables and links. r may be nil.
func (r *Realm) matchers() map[matcherOwner]string {
	if r == nil {
		return nil
	}
	all := map[matcherOwner]string{}
	for _, l := range r.Links {
		all[matcherOwner{name: l.Name}] = l.Matcher
	}
	for i := range r.Clusters {
		for _, s := range r.Clusters[i].Stores {
			for _, d := range s.Durables {
				if d.Matcher != "" {
					all[matcherOwner{s.Name, d.Name}] = d.Matcher
				}
			}
		}
	}
	return all
}

// storedMatcher returns the text to store for a typed matcher that replaces present, and reports whether it has another spelling.
// The checker reports a matcher that does not parse.
func storedMatcher(typed, present string) (stored string, changed bool) {
	m, err := message.ParseMatcher(typed)
	if err != nil {
		return typed, false
	}
	stored = m.Stored(present)
	return stored, stored != m.String()
}

// booleans spells out the bare booleans in the matcher of a durable or a link, and warns of those that keep their old meaning.
func (x *expander) booleans(path string, owner *node, present string) {
	n := owner.child("matcher")
	if n == nil || n.shape != text || x.site.offline {
		return
	}
	bare := message.PresenceWarning(n.text) != ""
	if !bare && !message.UsesTests(n.text) {
		return
	}
	x.source.defaults = true
	if stored, changed := storedMatcher(n.text, present); changed && x.site.SafeDefaults {
		x.source.short = true
		x.room -= len(stored) - len(n.text)
		*n = node{shape: text, at: n.at, text: stored}
	}
	if warning := message.PresenceWarning(n.text); warning != "" && bare && x.site.Present != nil {
		x.warnAt(n.at, join(path, "matcher"), "%s", warning)
	}
}

// SpellOutMatchers returns a stored document in which each bare true or false of a matcher is the operator exists. A realm at
// level 5 reads that document with the meaning that it was stored with. It returns the document itself if it has no such matcher.
func SpellOutMatchers(document []byte) []byte {
	spelled, err := canonicalAfter(Portable(document), newCollector(source{}), func(root *node) (changed bool) {
		owners := slices.Clone(root.itemsOf("links"))
		for _, cluster := range root.itemsOf("clusters") {
			for _, store := range cluster.itemsOf("stores") {
				owners = append(owners, store.itemsOf("durables")...)
			}
		}
		for _, owner := range owners {
			n := owner.child("matcher")
			if n == nil {
				continue
			}
			if exists, _ := message.Readings(n.text); exists != "" {
				*n, changed = node{shape: text, at: n.at, text: exists}, true
			}
		}
		return changed
	})
	if err != nil || spelled == nil {
		return document
	}
	return spelled
}
