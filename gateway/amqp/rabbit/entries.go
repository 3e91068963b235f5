package rabbit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/realm"
)

// Tools set users, permissions and virtual hosts one by one, and compare what they read back. But the realm definition has grants that RabbitMQ lacks.
//
// So these functions edit only what a request or an import can express. The invariant: after a change, the entry reads back as it was set.
// If another grant would leave the user with more, the change is refused. For example, a role gives shop all virtual hosts.
// Deleting its permission in one of them fails, and names that role. Where RabbitMQ has no words for a grant, a listing shows more, and never less.

// ErrMissing says that the realm lacks the entry that a change concerns.
var ErrMissing = errors.New("the entry does not exist")

// ConflictError says that the rest of the realm definition keeps a change from having its effect.
type ConflictError struct{ why string }

func (e *ConflictError) Error() string {
	return "nothing was changed: " + e.why + "; change that with perdure realm edit"
}

func conflictf(format string, args ...any) error { return &ConflictError{fmt.Sprintf(format, args...)} }

// ReadUser reads the members of a request that sets a user.
func ReadUser(name, password, hash, algorithm string) (*User, error) {
	if realm.ValidName(name) != nil || strings.Contains(name, ":") {
		return nil, errors.New("the name of the user is too long, begins with _, or has a colon or a control character")
	}
	u := &User{Name: name}
	unusable, err := u.readPassword(account{Password: password, Hash: hash, Algorithm: algorithm})
	if unusable != "" {
		err = errors.New(unusable)
	}
	return u, err
}

// TagsOf returns the stored tags of a user, and the one for which its permissions stand.
func TagsOf(s *realm.Security, who realm.Subject) []string {
	tags := append([]string{}, s.Tags(who.Name)...)
	switch _, administers := powerOf(s, who); {
	case administers && !slices.Contains(tags, "administrator"):
		return append(tags, "administrator")
	case s.Allows(who, realm.MayReadRealm, realm.Object{}) && !slices.ContainsFunc(tags, monitors):
		return append(tags, "monitoring")
	}
	return tags
}

// powerOf returns a permission of a user for which the tag administrator stands.
func powerOf(s *realm.Security, who realm.Subject) (_ realm.Permission, ok bool) {
	for _, p := range [...]realm.Permission{realm.MayWriteRealm, realm.MayAdminister, realm.MayBackup} {
		if s.AllowsSomewhere(who, p) {
			return p, true
		}
	}
	return 0, false
}

// MayManage reports whether a user has a tag with which RabbitMQ lets it use the management API.
func MayManage(s *realm.Security, who realm.Subject) bool {
	return slices.ContainsFunc(TagsOf(s, who), func(tag string) bool { return tag == "management" || tag == "policymaker" || monitors(tag) })
}

// userIn returns the entry of a user, which it adds if the section lacks it. The section's checks see the changes of an old entry. A new one has no grants.
func userIn(s *realm.Security, name string) *realm.User {
	at := slices.IndexFunc(s.Users, func(u realm.User) bool { return u.Name == name })
	if at < 0 {
		at = len(s.Users)
		s.Users = append(s.Users, realm.User{Name: name})
	}
	return &s.Users[at]
}

// PutUser lists a user with its tags. monitoring and administrator give read-realm, and no tag gives more.
func PutUser(s *realm.Security, name string, tags []string) error {
	who := realm.Subject{Name: name}
	had := s.Tags(name)
	if len(had) == 0 {
		had = TagsOf(s, who)
	}
	power, administers := powerOf(s, who)
	removes := slices.ContainsFunc(had, func(tag string) bool { return !slices.Contains(tags, tag) })
	if administers && removes && !slices.Contains(tags, "administrator") {
		return conflictf("user %q would keep %v, for which the tag administrator stands", name, power)
	}
	u := userIn(s, name)
	if !slices.Equal(had, tags) {
		u.Tags = strings.Join(tags, ",")
	}
	switch watches, reads := slices.ContainsFunc(tags, monitors), s.Allows(who, realm.MayReadRealm, realm.Object{}); {
	case administers || watches == reads:
	case watches:
		u.Allow = append(u.Allow, realm.Grant{May: []realm.Permission{realm.MayReadRealm}})
	default:
		u.Allow = withoutReadRealm(u.Allow)
		return withoutGrant(s, who, realm.MayReadRealm, realm.Object{})
	}
	return nil
}

func withoutReadRealm(grants []realm.Grant) (kept []realm.Grant) {
	for _, g := range grants {
		g.May = slices.DeleteFunc(slices.Clone(g.May), func(p realm.Permission) bool { return p == realm.MayReadRealm })
		if len(g.May) > 0 || g.VHost != "" {
			kept = append(kept, g)
		}
	}
	return kept
}

// withoutGrant returns an error that names the grant through which a user keeps a permission, or nil.
func withoutGrant(s *realm.Security, who realm.Subject, p realm.Permission, on realm.Object) error {
	switch g, role, has := s.Grant(who, p, on); {
	case !has:
		return nil
	case role != "":
		return conflictf("user %q would keep %v through its role %q", who.Name, p, role)
	default:
		return conflictf("user %q would keep %v through its grant %v", who.Name, p, g)
	}
}

// DeleteUser removes the entry of a user.
func DeleteUser(r *realm.Realm, name string) {
	r.Security.Users = slices.DeleteFunc(r.Security.Users, func(u realm.User) bool { return u.Name == name })
}

// wholeRights has the permission on a whole virtual host that stands for each pattern.
var wholeRights = map[realm.Right]realm.Permission{
	realm.ToConfigure: realm.MayCreateDurables, realm.ToWrite: realm.MayPublish, realm.ToRead: realm.MaySubscribe,
}

func objectOf(virtualHost string) realm.Object {
	endpoint, _, _ := realm.VirtualHost{Name: virtualHost}.Stores()
	return realm.Object{Endpoint: endpoint, Store: endpoint}
}

// asPatterns describes the grants in a virtual host as one with patterns. whole reports whether they have a permission on all of it.
func asPatterns(virtualHost string, patterns []*realm.Grant, whole func(realm.Permission) bool) realm.Grant {
	union := func(r realm.Right) string {
		var parts []string
		for _, g := range patterns {
			if g.Pattern(r) != "" {
				parts = append(parts, g.Pattern(r))
			}
		}
		text := strings.Join(parts, "|")
		if !matchesAll(text) && whole(wholeRights[r]) {
			return allNames[0]
		}
		return text
	}
	return realm.Grant{VHost: virtualHost, Configure: union(realm.ToConfigure), Write: union(realm.ToWrite), Read: union(realm.ToRead)}
}

// bounds returns the patterns that a user certainly has in a virtual host, and those that cover all its grants. ok is false if it has none there.
func bounds(s *realm.Security, user, virtualHost string) (least, most realm.Grant, ok bool) {
	who, on := realm.Subject{Name: user}, objectOf(virtualHost)
	patterns := slices.Collect(s.GrantsIn(who, virtualHost))
	has := func(p realm.Permission) bool { return s.Allows(who, p, on) }
	least = asPatterns(virtualHost, patterns, has)
	most = asPatterns(virtualHost, patterns, func(p realm.Permission) bool {
		return has(p) || has(realm.MayCreateDurables) || p == realm.MaySubscribe && has(realm.MayBrowse) // create-durables also permits each binding
	})
	return least, most, len(patterns) > 0 || most.Configure+most.Write+most.Read != ""
}

// PermissionOf returns patterns that cover all that a user may do in a virtual host. ok is false if it may do nothing there.
func PermissionOf(s *realm.Security, user, virtualHost string) (_ realm.Grant, ok bool) {
	_, most, ok := bounds(s, user, virtualHost)
	return most, ok
}

// hasExactly reports whether a user has these patterns, and no more.
func hasExactly(s *realm.Security, user string, g realm.Grant) bool {
	least, most, ok := bounds(s, user, g.VHost)
	return ok && samePatterns(least, g) && samePatterns(most, g)
}

// PutPermission replaces what a user may do in a virtual host with a grant that has patterns.
func PutPermission(r *realm.Realm, user string, g realm.Grant) error {
	if !hasHost(r.VirtualHosts, g.VHost) {
		return ErrMissing
	}
	if hasExactly(r.Security, user, g) {
		return nil
	}
	return replaceGrants(r.Security, user, g.VHost, []realm.Grant{g})
}

// DeletePermission takes a virtual host from a user.
func DeletePermission(r *realm.Realm, user, virtualHost string) error {
	if _, has := PermissionOf(r.Security, user, virtualHost); !has {
		return ErrMissing
	}
	return replaceGrants(r.Security, user, virtualHost, nil)
}

// replaceGrants gives a user grants on a virtual host, in place of its own earlier ones. Each request and each import changes them in this way.
func replaceGrants(s *realm.Security, user, virtualHost string, grants []realm.Grant) error {
	u := userIn(s, user)
	before := u.Allow
	u.Allow = withoutHost(u.Allow, virtualHost)
	if err := keepsNoMore(s, user, patternsOf(virtualHost, grants)); err != nil {
		u.Allow = before
		return err
	}
	u.Allow = append(u.Allow, grants...)
	return nil
}

// patternsOf is asPatterns for grants that all name the virtual host.
func patternsOf(virtualHost string, grants []realm.Grant) realm.Grant {
	var patterns []*realm.Grant
	var may []realm.Permission
	for i, g := range grants {
		patterns, may = append(patterns, &grants[i]), append(may, g.May...)
	}
	return asPatterns(virtualHost, patterns, func(p realm.Permission) bool { return slices.Contains(may, p) })
}

// keepsNoMore returns an error if the other grants of a user give more than some patterns.
func keepsNoMore(s *realm.Security, user string, wanted realm.Grant) error {
	who, on := realm.Subject{Name: user}, objectOf(wanted.VHost)
	if s.HasPatterns(who, wanted.VHost) {
		return conflictf("user %q has patterns for virtual host %q through a role", user, wanted.VHost)
	}
	for _, kept := range []struct {
		realm.Permission
		covered bool
	}{
		{realm.MayCreateDurables, coversAll(wanted)}, // it also permits each binding
		{realm.MayPublish, matchesAll(wanted.Write)}, {realm.MaySubscribe, matchesAll(wanted.Read)}, {realm.MayBrowse, matchesAll(wanted.Read)},
	} {
		if err := withoutGrant(s, who, kept.Permission, on); err != nil && !kept.covered {
			return err
		}
	}
	return nil
}

func coversAll(g realm.Grant) bool {
	return matchesAll(g.Configure) && matchesAll(g.Write) && matchesAll(g.Read)
}

// withoutHost returns grants that no longer name a virtual host.
func withoutHost(grants []realm.Grant, virtualHost string) (kept []realm.Grant) {
	endpoint := objectOf(virtualHost).Endpoint
	without := func(names []string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == endpoint && !strings.HasSuffix(name, "*") })
	}
	for _, g := range grants {
		g.Endpoints, g.Stores = without(g.Endpoints), without(g.Stores)
		if len(g.Endpoints)+len(g.Stores) == 0 {
			g.May = slices.DeleteFunc(slices.Clone(g.May), func(p realm.Permission) bool { return p <= realm.MayBrowse })
		}
		if len(g.May) > 0 || g.VHost != "" && g.VHost != virtualHost {
			kept = append(kept, g)
		}
	}
	return kept
}

// HostIn returns a virtual host of a realm, or nil.
func HostIn(r *realm.Realm, name string) *realm.VirtualHost {
	if at := slices.IndexFunc(r.VirtualHosts, func(v realm.VirtualHost) bool { return v.Name == name }); at >= 0 {
		return &r.VirtualHosts[at]
	}
	return nil
}

// AddHost adds a virtual host where an import would. As in RabbitMQ, its creator may do everything in it.
func AddHost(r *realm.Realm, name string, creator realm.Subject) error {
	if strings.HasSuffix(name, "*") {
		return errors.New("a grant would take the * of this name for a pattern; choose another name")
	}
	cluster := clusterForHosts(r)
	if cluster == "" {
		return conflictf("the realm has several clusters, so amqp.vhosts must name the one for virtual host %q", name)
	}
	r.VirtualHosts = append(r.VirtualHosts, realm.VirtualHost{Name: name, Cluster: cluster})
	lacks := false
	for _, p := range wholeRights {
		lacks = lacks || !r.Security.Allows(creator, p, objectOf(name))
	}
	if u := listedUser(r, creator.Name); lacks && u != nil {
		u.Allow = append(u.Allow, realm.Grant{VHost: name, Configure: allNames[0], Write: allNames[0], Read: allNames[0]})
	}
	return nil
}

// DeleteHost removes a virtual host, and takes it from all grants that name it. So a later one of that name inherits none.
func DeleteHost(r *realm.Realm, name string) {
	r.VirtualHosts = slices.DeleteFunc(r.VirtualHosts, func(v realm.VirtualHost) bool { return v.Name == name })
	s := cmp.Or(r.Security, &realm.Security{})
	for i := range s.Users {
		s.Users[i].Allow = withoutHost(s.Users[i].Allow, name)
	}
	for i := range s.Roles {
		s.Roles[i].Allow = withoutHost(s.Roles[i].Allow, name)
	}
}
