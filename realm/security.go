package realm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/pattern"
)

// Limits of a security section.
const (
	maxRoles   = 1000
	MaxUsers   = 10_000
	MaxIssuers = 16
)

// Security has the permissions of users. Servers deny everything that it does not grant. In a realm
// without it, everyone who can connect to a server may do everything.
type Security struct {
	Roles   []Role
	Users   []User
	Issuers []Issuer

	users map[string]*User // by name; nil before the section is validated
	roles map[string]*Role
	inner map[string]string // the stores that only the gateway of a virtual host needs, each with its cluster

	patterns map[string]pattern.Pattern // of all grants, by their text
}

// Role is a set of grants that several users have.
type Role struct {
	Name  string // unique in the realm
	Allow []Grant
}

// User has the grants of its roles, and its own.
type User struct {
	Name  string // unique in the realm: of the password, of the client certificate, or in the token
	Roles []string
	Allow []Grant
	Tags  string // for RabbitMQ's management API, with commas between them; patterns count there only with a tag
}

// Grant permits actions on what it names. A name may end in a separator and *, and then
// stands for all names that begin so. A * alone stands for all names.
type Grant struct {
	May       []Permission
	Endpoints []string
	Stores    []string // all endpoints of these stores
	Clusters  []string // to administer

	// A grant with a virtual host has only three patterns, as a permission of RabbitMQ: see [Security.AllowsName].
	VHost                  string
	Configure, Write, Read string
}

// String returns the grant as in a document.
func (g Grant) String() string { return grantKeys.inBraces(&g) }

// Issuer signs bearer tokens that servers accept.
type Issuer struct {
	URL      string // as in the claim iss
	Audience string // one of the claim aud
	// Keys is a JWKS: a file on every server, or a URL. If it is empty, the issuer is asked
	// for it, as OpenID Connect says.
	Keys       string
	UserClaim  string // that names the user; "sub" if it is empty
	RolesClaim string // that lists roles; none if it is empty
	// Audiences count like Audience: the claim aud must have one of them all. Spaces separate them, so
	// that issuers can be compared with ==.
	Audiences string
}

// AllAudiences returns the audiences of which a token must name one.
func (i Issuer) AllAudiences() []string {
	if i.Audience == "" {
		return strings.Fields(i.Audiences)
	}
	return append([]string{i.Audience}, strings.Fields(i.Audiences)...)
}

// ValidUserName is like [ValidName], but the name may begin with '_': issuers of tokens choose the
// names of their users.
func ValidUserName(name string) error { return ValidName(unreserved(name)) }

// unreserved returns a name of the same length that does not begin with '_'.
func unreserved(name string) string {
	if rest, ok := strings.CutPrefix(name, "_"); ok {
		return "-" + rest
	}
	return name
}

// Permission is something that a grant can permit.
type Permission uint8

// The permissions. The first four concern an endpoint. The next three, and MayBackup, include MayReadRealm.
const (
	MayPublish        Permission = iota + 1
	MaySubscribe                 // also acknowledge
	MayCreateDurables            // by subscribing under a name that the definition does not list
	MayBrowse
	MayAdminister // a cluster: suspend, save, load and so on
	MayReadRealm  // the definition and the status
	MayWriteRealm // also users and core servers
	MayCoordinate // in a cluster: join groups, request and steal locks
	MayBackup     // the realm: read all states and users, and pause links, as a backup does
)

var permissionWords = []string{"publish", "subscribe", "create-durables", "browse", "administer", "read-realm", "write-realm", "coordinate", "backup"}

// Permissions returns the words of all permissions.
func Permissions() []string { return slices.Clone(permissionWords) }

// ParsePermission returns the permission of a word. The error names a similar one.
func ParsePermission(text string) (Permission, error) {
	if i := slices.Index(permissionWords, text); i >= 0 {
		return Permission(i + 1), nil
	}
	return 0, fmt.Errorf("%q is not a permission; %s", text, didYouMean(text, "permissions", permissionWords))
}

func (p Permission) String() string { return word(uint8(p), permissionWords) }

// OnCluster reports whether a grant of the permission names clusters.
func (p Permission) OnCluster() bool { return p == MayAdminister || p == MayCoordinate }

// Subject is the user of a request.
type Subject struct {
	Name  string
	Roles []string // besides those of the definition, from a token
}

// Object is the target of a request. A request for an endpoint has all three names.
type Object struct{ Endpoint, Store, Cluster string }

// Allows reports whether someone may do something. The section must have been read or validated.
// Without one, everyone may do everything.
func (s *Security) Allows(who Subject, p Permission, on Object) bool {
	_, _, ok := s.Grant(who, p, on)
	return ok
}

// Grant returns the grant that lets someone do something, and the role that has it, "" if it is
// the user's own.
func (s *Security) Grant(who Subject, p Permission, on Object) (g Grant, role string, ok bool) {
	if s == nil {
		return Grant{}, "", true
	}
	if cluster := s.inner[on.Store]; cluster != "" && p <= MayBrowse {
		p, on = MayAdminister, Object{Cluster: cluster}
	}
	allowed := func(g Grant) bool { return g.allows(p, on) }
	roles := who.Roles
	if u := s.users[who.Name]; u != nil {
		if i := slices.IndexFunc(u.Allow, allowed); i >= 0 {
			return u.Allow[i], "", true
		}
		roles = append(u.Roles[:len(u.Roles):len(u.Roles)], roles...)
	}
	for _, name := range roles {
		if r := s.roles[name]; r != nil {
			if i := slices.IndexFunc(r.Allow, allowed); i >= 0 {
				return r.Allow[i], name, true
			}
		}
	}
	return Grant{}, "", false
}

// Tags returns those that the section has for a user.
func (s *Security) Tags(user string) []string {
	if s == nil || s.users[user] == nil {
		return nil
	}
	return tagsOf(s.users[user].Tags)
}

// OnlyUser returns a section with the roles of s and a copy of one user, who has no grants if s does not list it.
// The caller may change that user, and ask the result what the user may do, but not for which names.
func (s *Security) OnlyUser(name string) *Security {
	only := &Security{Roles: s.Roles, Users: []User{{Name: name}}, roles: s.roles, inner: s.inner, patterns: map[string]pattern.Pattern{}}
	if u := s.users[name]; u != nil {
		only.Users[0] = *u
		only.Users[0].Allow = slices.Clone(u.Allow)
	}
	only.users = map[string]*User{name: &only.Users[0]}
	return only
}

// Inner reports whether a store has the topology or the dead letters of a virtual host. No grant on endpoints or
// stores reaches it, whatever its pattern. The administrators of its cluster have all permissions there.
func (s *Security) Inner(store string) bool { return s != nil && s.inner[store] != "" }

// index makes users and roles quick to find. Before it, nothing is allowed.
func (s *Security) index(hosts []VirtualHost) {
	if s == nil {
		return
	}
	s.inner = make(map[string]string, 2*len(hosts))
	for _, v := range hosts {
		_, topology, letters := v.Stores()
		s.inner[topology], s.inner[letters] = v.Cluster, v.Cluster
	}
	s.users, s.roles = make(map[string]*User, len(s.Users)), make(map[string]*Role, len(s.Roles))
	for i := range s.Users {
		s.users[s.Users[i].Name] = &s.Users[i]
	}
	for i := range s.Roles {
		s.roles[s.Roles[i].Name] = &s.Roles[i]
	}
}

func (g Grant) allows(p Permission, on Object) bool {
	if p == MayReadRealm {
		return slices.ContainsFunc(g.May, func(may Permission) bool { return may >= MayAdminister && may <= MayWriteRealm || may == MayBackup })
	}
	if !slices.Contains(g.May, p) {
		return false
	}
	switch {
	case p == MayWriteRealm || p == MayBackup:
		return true
	case p.OnCluster():
		return covers(g.Clusters, on.Cluster)
	}
	return covers(g.Endpoints, on.Endpoint) || covers(g.Stores, on.Store)
}

// separators may stand before the * of a name.
const separators = "./:-_"

// covers reports whether one of the patterns stands for a name.
func covers(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		begin, all := strings.CutSuffix(p, "*")
		return p == name && name != "" || p == "*" || all && begin != "" && strings.ContainsRune(separators, rune(begin[len(begin)-1])) && strings.HasPrefix(name, begin)
	})
}

// writers reports whether someone may change the realm.
func (s *Security) writers() bool {
	writes := func(g Grant) bool { return g.allows(MayWriteRealm, Object{}) }
	writing := map[string]bool{}
	for _, r := range s.Roles {
		if slices.ContainsFunc(r.Allow, writes) {
			writing[r.Name] = true
		}
	}
	if len(writing) > 0 && slices.ContainsFunc(s.Issuers, func(i Issuer) bool { return i.RolesClaim != "" }) {
		return true // tokens may name the role
	}
	return slices.ContainsFunc(s.Users, func(u User) bool {
		return slices.ContainsFunc(u.Allow, writes) || slices.ContainsFunc(u.Roles, func(role string) bool { return writing[role] })
	})
}

// clone returns a copy that shares nothing that Validate changes.
func (s *Security) clone() *Security {
	if s == nil {
		return nil
	}
	return &Security{Roles: slices.Clone(s.Roles), Users: slices.Clone(s.Users), Issuers: slices.Clone(s.Issuers)}
}
