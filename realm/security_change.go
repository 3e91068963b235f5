package realm

import (
	"fmt"
	"slices"
)

// A grant names a virtual host by its name, and the management API shows it only while that virtual host exists. So a grant that
// is left over would open the next virtual host of that name, which may belong to another team.
//
// The invariant: a virtual host and the grants that name it come and go in the same revision. For example, a definition
// that removes the virtual host team must also remove {vhost: team, read: '.*'}.

// CheckGrants returns a problem for each user or role that names a virtual host in both definitions, although only one of them has it.
func CheckGrants(old, next *Realm) []Problem {
	if old == nil || old.Security == nil || next.Security == nil {
		return nil
	}
	had, has := hostsByEndpoint(old), hostsByEndpoint(next)
	type naming struct{ holder, endpoint string }
	named := map[naming]bool{}
	old.Security.eachNamedEndpoint(func(_, holder, endpoint string) {
		if had[endpoint] != has[endpoint] {
			named[naming{holder, endpoint}] = true
		}
	})
	c := newCollector(next.source)
	next.Security.eachNamedEndpoint(func(path, holder, endpoint string) {
		if !named[naming{holder, endpoint}] {
			return
		}
		delete(named, naming{holder, endpoint})
		if had[endpoint] != "" {
			c.errorf(path, "%s keeps a grant on the removed virtual host %q, which would open the next one of that name; remove the grant too",
				holder, had[endpoint])
			return
		}
		c.errorf(path, "%s has had a grant on virtual host %q before that exists, perhaps from an earlier one of that name; "+
			"remove the grant with perdure realm edit first", holder, has[endpoint])
	})
	return c.sorted()
}

// hostsByEndpoint returns the names of the virtual hosts by those of their endpoints.
func hostsByEndpoint(r *Realm) map[string]string {
	hosts := make(map[string]string, len(r.VirtualHosts))
	for _, v := range r.VirtualHosts {
		endpoint, _, _ := v.Stores()
		hosts[endpoint] = v.Name
	}
	return hosts
}

// eachNamedEndpoint calls do for each endpoint or store in a grant. A grant with patterns names the endpoint of its virtual host.
func (s *Security) eachNamedEndpoint(do func(path, holder, endpoint string)) {
	each := func(path, holder string, grants []Grant) {
		for _, g := range grants {
			for _, name := range slices.Concat(g.Endpoints, g.Stores) {
				do(path, holder, name)
			}
			if g.VHost != "" {
				endpoint, _, _ := VirtualHost{Name: g.VHost}.Stores()
				do(path, holder, endpoint)
			}
		}
	}
	for i, r := range s.Roles {
		each(fmt.Sprintf("security.roles[%d].allow", i), fmt.Sprintf("role %q", r.Name), r.Allow)
	}
	for i, u := range s.Users {
		each(fmt.Sprintf("security.users[%d].allow", i), fmt.Sprintf("user %q", u.Name), u.Allow)
	}
}

// RemovedUsers returns the users that only old lists, in its order. old may be nil.
// A definition without the section security removes nobody: it lets everyone do everything, and so also set any password.
func RemovedUsers(old, next *Realm) (names []string) {
	if old == nil || old.Security == nil || next.Security == nil {
		return nil
	}
	stays := map[string]bool{}
	for _, u := range next.Security.Users {
		stays[u.Name] = true
	}
	for _, u := range old.Security.Users {
		if !stays[u.Name] {
			names = append(names, u.Name)
		}
	}
	return names
}

// WithPassword is the detail of a plan's change that removes a user who has a password.
const WithPassword = "its password goes with it"

// UserPath returns the path of the [Change] of a user.
func UserPath(name string) string { return byName("security.users", name) }
