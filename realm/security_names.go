package realm

import (
	"errors"
	"fmt"
	"iter"

	"github.com/perdure/perdure/internal/amqp/pattern"
)

// A permission on an endpoint covers all queues of a virtual host. But services that share one must not read each other's queues.
//
// So a grant can have RabbitMQ's three patterns instead. The invariant: such a grant gives no [Permission], so only the AMQP gateway, which knows the names
// of queues and exchanges, lets it count. For example, {vhost: /, read: ^orders$} lets a program consume from the queue orders over AMQP.
// Over HTTP, or with the Go client, it permits nothing.

// Limits of the patterns in grants.
const (
	maxPatternBytes = 8 << 10
	maxPatternsSize = 500_000 // the instructions of all different patterns, which every server keeps
)

// Right is one of the three patterns of a grant.
type Right uint8

// The rights, as in RabbitMQ.
const (
	ToConfigure Right = iota + 1 // declare and delete
	ToWrite                      // publish to an exchange, or bind a destination
	ToRead                       // consume from a queue, or bind a source
)

func (r Right) String() string { return word(uint8(r), []string{"configure", "write", "read"}) }

// Pattern returns the pattern of a right. The empty one matches no name.
func (g Grant) Pattern(r Right) string { return [...]string{g.Configure, g.Write, g.Read}[r-1] }

// AllowsName reports whether a pattern gives someone a right on a queue or an exchange. The default exchange has the name amq.default.
func (s *Security) AllowsName(who Subject, virtualHost string, r Right, name string) bool {
	for g := range s.GrantsIn(who, virtualHost) {
		if text := g.Pattern(r); text != "" && s.patterns[text].Matches(name) {
			return true
		}
	}
	return false
}

// HasPatterns reports whether someone has a grant with patterns in a virtual host, even if they match nothing.
func (s *Security) HasPatterns(who Subject, virtualHost string) bool {
	for range s.GrantsIn(who, virtualHost) {
		return true
	}
	return false
}

// GrantsIn yields the grants with patterns that someone has in a virtual host, also through roles.
func (s *Security) GrantsIn(who Subject, virtualHost string) iter.Seq[*Grant] {
	return func(yield func(*Grant) bool) {
		if s == nil || s.patterns == nil || virtualHost == "" {
			return
		}
		roles := [2][]string{who.Roles}
		if u := s.users[who.Name]; u != nil {
			if !yieldIn(u.Allow, virtualHost, yield) {
				return
			}
			roles[1] = u.Roles
		}
		for _, names := range roles {
			for _, name := range names {
				if r := s.roles[name]; r != nil && !yieldIn(r.Allow, virtualHost, yield) {
					return
				}
			}
		}
	}
}

func yieldIn(grants []Grant, virtualHost string, yield func(*Grant) bool) (more bool) {
	for i := range grants {
		if grants[i].VHost == virtualHost && !yield(&grants[i]) {
			return false
		}
	}
	return true
}

// hasPatterns reports whether the grant has a key of that kind of grant.
func (g Grant) hasPatterns() bool { return g.VHost+g.Configure+g.Write+g.Read != "" }

// patternSet compiles the patterns of a definition, each only once.
type patternSet struct {
	compiled map[string]pattern.Pattern
	size     int
}

func (set *patternSet) add(text string) error {
	if _, known := set.compiled[text]; known {
		return nil
	}
	if len(text) > maxPatternBytes {
		return errors.New("it may have 8 KiB; match the beginning of the names in place of a list")
	}
	if set.size > maxPatternsSize {
		return errors.New("the patterns of all grants are too large together; shorten them, or share them through roles")
	}
	p, err := pattern.Compile(text)
	if err != nil {
		return err
	}
	if set.compiled == nil {
		set.compiled = map[string]pattern.Pattern{}
	}
	set.compiled[text] = p
	set.size += p.Size
	return nil
}

// namePatterns checks a grant with patterns, and compiles them.
func (c checker) namePatterns(path string, g Grant, d *defined) {
	switch {
	case len(g.May)+len(g.Endpoints)+len(g.Stores)+len(g.Clusters) > 0:
		c.errorf(path, "mixes two kinds of grant; keep vhost, configure, write and read in a grant of their own, or write vhosts: [NAME] beside may")
	case g.VHost == "":
		c.errorf(join(path, "vhost"), "is missing; name the virtual host in which the patterns count")
	case !d.hasHost(g.VHost):
		c.warnf(join(path, "vhost"), "the realm has no virtual host %q", g.VHost)
	}
	for r := ToConfigure; r <= ToRead; r++ {
		err := d.patterns.add(g.Pattern(r))
		if err != nil {
			c.errorf(join(path, r.String()), "cannot be used as a pattern: %.300s", err)
		}
	}
}

// CheckPatterns returns why a definition cannot have a pattern of a grant, or nil.
func CheckPatterns(g Grant) error {
	var set patternSet
	for r := ToConfigure; r <= ToRead; r++ {
		if err := set.add(g.Pattern(r)); err != nil {
			return fmt.Errorf("the %v pattern cannot be used: %.300s", r, err)
		}
	}
	return nil
}
