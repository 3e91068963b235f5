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
// So these functions edit only what a request can express. The invariant: after a change, the entry reads back as it was set. If another grant would leave
// the user with more, the change is refused. For example, a role gives shop all virtual hosts.
// Deleting its permission in one of them fails, and names that role.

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

// TagsOf returns the tags of a user. Without stored ones, they follow from its permissions.
func TagsOf(s *realm.Security, u *realm.User) []string {
	who := realm.Subject{Name: u.Name}
	switch {
	case u.Tags != "":
		return strings.Split(u.Tags, ",")
	case s.Allows(who, realm.MayWriteRealm, realm.Object{}):
		return []string{"administrator"}
	case s.Allows(who, realm.MayReadRealm, realm.Object{}):
		return []string{"monitoring"}
	}
	return []string{}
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

// PutUser lists a user with its tags. As in an import, monitoring and administrator give read-realm, and no tag gives more.
func PutUser(r *realm.Realm, name string, tags []string) error {
	u := userIn(r.Security, name)
	s, who, had := r.Security, realm.Subject{Name: name}, TagsOf(r.Security, u)
	if !slices.Equal(had, tags) {
		u.Tags = strings.Join(tags, ",")
	}
	if slices.Contains(had, "administrator") && !slices.Contains(tags, "administrator") && s.Allows(who, realm.MayWriteRealm, realm.Object{}) {
		return conflictf("user %q has write-realm, and so needs the tag administrator", name)
	}
	switch watches := slices.ContainsFunc(tags, monitors); {
	case watches && !s.Allows(who, realm.MayReadRealm, realm.Object{}):
		u.Allow = append(u.Allow, realm.Grant{May: []realm.Permission{realm.MayReadRealm}})
	case !watches && slices.ContainsFunc(had, monitors):
		u.Allow = slices.DeleteFunc(u.Allow, func(g realm.Grant) bool { return slices.Equal(g.May, []realm.Permission{realm.MayReadRealm}) })
		return withoutGrant(s, who, realm.MayReadRealm, realm.Object{})
	}
	return nil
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

// PermissionOf returns all that a user may do in a virtual host, as one grant with patterns. ok is false if the user cannot connect to it.
func PermissionOf(s *realm.Security, user, virtualHost string) (_ realm.Grant, ok bool) {
	who, on := realm.Subject{Name: user}, objectOf(virtualHost)
	grants := slices.Collect(s.GrantsIn(who, virtualHost))
	ok = len(grants) > 0
	union := func(r realm.Right) string {
		var parts []string
		for _, g := range grants {
			if g.Pattern(r) != "" {
				parts = append(parts, g.Pattern(r))
			}
		}
		text := strings.Join(parts, "|")
		if !matchesAll(text) && s.Allows(who, wholeRights[r], on) {
			text, ok = allNames[0], true
		}
		return text
	}
	g := realm.Grant{VHost: virtualHost, Configure: union(realm.ToConfigure), Write: union(realm.ToWrite), Read: union(realm.ToRead)}
	return g, ok
}

// PutPermission replaces what a user may do in a virtual host with a grant that has patterns.
func PutPermission(r *realm.Realm, user string, g realm.Grant) error {
	if !hasHost(r.VirtualHosts, g.VHost) {
		return ErrMissing
	}
	u := userIn(r.Security, user)
	had, ok := PermissionOf(r.Security, user, g.VHost)
	bindsAll := r.Security.Allows(realm.Subject{Name: user}, realm.MayCreateDurables, objectOf(g.VHost))
	if ok && samePatterns(had, g) && (coversAll(g) || !bindsAll) {
		return nil
	}
	u.Allow = withoutHost(u.Allow, g.VHost)
	if err := keepsNoMore(r.Security, user, g); err != nil {
		return err
	}
	u.Allow = append(u.Allow, g)
	return nil
}

// DeletePermission takes a virtual host from a user.
func DeletePermission(r *realm.Realm, user, virtualHost string) error {
	if _, has := PermissionOf(r.Security, user, virtualHost); !has {
		return ErrMissing
	}
	u := userIn(r.Security, user)
	u.Allow = withoutHost(u.Allow, virtualHost)
	return keepsNoMore(r.Security, user, realm.Grant{VHost: virtualHost})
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
