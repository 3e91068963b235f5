package realm

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Marshal writes the canonical document: every value, in one order, so that
// equal realms give equal bytes. Parse reads it back to an equal realm. It
// fails if the realm is not valid, and does not change it.
func Marshal(r *Realm) ([]byte, error) {
	r = r.Clone()
	if err := r.validate(true); err != nil {
		return nil, fmt.Errorf("realm: not written, because it is not valid: %w", err)
	}
	r = r.listed()
	text, named := []byte(writtenRealmKeys.inLines(r)+"\n"), r.choices(true)
	if len(named) == 0 {
		return text, nil
	}
	// A server would give these elements the safe value if the keys were missing.
	return canonicalAfter(text, newCollector(source{}), func(root *node) bool {
		for _, choice := range named {
			choice.write(root, false)
		}
		return true
	})
}

// Clone returns a copy that shares nothing that Validate changes.
func (r *Realm) Clone() *Realm {
	out := *r
	out.ReadWrite = slices.Clone(r.ReadWrite)
	out.Sites, out.VirtualHosts = slices.Clone(r.Sites), slices.Clone(r.VirtualHosts)
	for i := range out.Sites {
		s := &out.Sites[i]
		s.Servers, s.Core = slices.Clone(s.Servers), slices.Clone(s.Core)
	}
	out.Endpoints, out.Links = slices.Clone(r.Endpoints), slices.Clone(r.Links)
	for i := range out.Endpoints {
		e := &out.Endpoints[i]
		e.Templates, e.Subscribers = slices.Clone(e.Templates), maps.Clone(e.Subscribers)
	}
	out.Clusters = slices.Clone(r.Clusters)
	for i := range out.Clusters {
		c := &out.Clusters[i]
		c.Services, c.Stores, c.ReadWrite = slices.Clone(c.Services), slices.Clone(c.Stores), slices.Clone(c.ReadWrite)
		for j := range c.Stores {
			s := &c.Stores[j]
			s.Durables, s.Templates, s.ReadWrite = slices.Clone(s.Durables), slices.Clone(s.Templates), slices.Clone(s.ReadWrite)
		}
	}
	out.Security = r.Security.clone()
	return &out
}

var (
	plainText = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]*$`)
	// reserved words mean something else than text in some version of YAML.
	reserved = regexp.MustCompile(`(?i)^(true|false|null|yes|no|on|off|y|n|nan|inf)$`)
)

// quote writes text so that every YAML parser reads the same text.
func quote(s string) string {
	if plainText.MatchString(s) && !reserved.MatchString(s) {
		return s
	}
	if strings.Contains(s, `"`) && !strings.ContainsFunc(s, func(r rune) bool { return r == '\'' || r == '\\' || !printable(r) }) {
		return "'" + s + "'" // a matcher, as people write it
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case printable(r):
			b.WriteRune(r)
		case r <= 0xff:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// printable reports whether a rune may stand in quoted text as it is.
func printable(r rune) bool {
	return r == ' ' || unicode.IsGraphic(r) && !unicode.IsSpace(r)
}
