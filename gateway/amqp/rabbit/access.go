package rabbit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/realm"
)

// A name of the file may belong to another person in the realm. No password may gain a permission through that: not the file's, and not the realm's.
// For example, the realm's admin has write-realm and only a certificate. RabbitMQ's admin is then left out, because its password would open the realm.
// The import recognizes its own earlier work by the hash, so a second run can complete the first.

// Access has the virtual hosts, users and permissions that a file adds to a realm.
type Access struct {
	Changes  []Step   `json:"changes"`
	Warnings []string `json:"warnings,omitempty"`

	Hosts   []realm.VirtualHost `json:"-"`
	Users   []realm.User        `json:"-"` // with their new grants
	Lacking []Omission          `json:"-"`

	level uint32 // of the realm
}

// PatternsLevel is the level from which a realm takes grants with patterns. PatternsTooEarly says why a plan lacks one below it.
const (
	PatternsLevel    = 4
	PatternsTooEarly = "below level 4, a permission holds for a whole virtual host"
)

// Step is one change of an [Access].
type Step struct {
	Action string `json:"action"` // create or change
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Detail string `json:"detail"`

	Login *User `json:"-"` // nil unless the step sets a password
}

// PlanAccess returns what a file adds to a realm of a level. hashes are those of the realm's passwords, by user.
func PlanAccess(r *realm.Realm, level uint32, hosts []*Host, logins *Logins, hashes map[string]string) Access {
	a := Access{Changes: []Step{}, Lacking: slices.Clone(logins.Lacking), level: level}
	a.addHosts(r, hosts)
	a.addUsers(r, logins.Users, hashes)
	return a
}

// Adds reports whether a virtual host is new.
func (a *Access) Adds(host string) bool { return hasHost(a.Hosts, host) }

func hasHost(hosts []realm.VirtualHost, name string) bool {
	return slices.ContainsFunc(hosts, func(v realm.VirtualHost) bool { return v.Name == name })
}

// clusterForHosts returns the cluster of the realm's virtual hosts, or its only cluster. It leaves any other choice to the operator, and returns "".
func clusterForHosts(r *realm.Realm) string {
	var clusters []string
	for _, v := range r.VirtualHosts {
		clusters = append(clusters, v.Cluster)
	}
	if clusters == nil {
		for _, c := range r.Clusters {
			clusters = append(clusters, c.Name)
		}
	}
	clusters = slices.Compact(clusters)
	if len(clusters) != 1 {
		return ""
	}
	return clusters[0]
}

// addHosts adds the missing virtual hosts.
func (a *Access) addHosts(r *realm.Realm, hosts []*Host) {
	cluster := clusterForHosts(r)
	if cluster == "" {
		return
	}
	for _, h := range hosts {
		if !hasHost(r.VirtualHosts, h.Name) {
			a.Hosts = append(a.Hosts, realm.VirtualHost{Name: h.Name, Cluster: cluster})
			a.Changes = append(a.Changes, Step{Action: "create", Kind: "virtual host", Name: h.Name, Detail: "in cluster " + cluster})
		}
	}
}

// addUsers plans all users. A realm without security gets none: its later administrator may have one of their names.
func (a *Access) addUsers(r *realm.Realm, users []*User, hashes map[string]string) {
	for _, u := range users {
		if r.Security != nil {
			a.addUser(r, u, hashes[u.Name])
			continue
		}
		a.Lacking = append(a.Lacking, Omission{
			Kind: "user", Name: u.Name, Why: "without the section security, the servers accept every login",
			Do: "add that section with your administrator to the realm definition, and import the file again",
		})
	}
}

// addUser plans the password and the grants of a user. stored is the hash that the realm has for its name, or "".
func (a *Access) addUser(r *realm.Realm, u *User, stored string) {
	listed, grants := listedUser(r, u.Name), a.missingGrants(r, u)
	step := Step{Action: "create", Kind: "user", Name: u.Name}
	if listed != nil || stored != "" {
		step.Action = "change"
	}
	var details []string
	if stored == "" && u.HasPassword() {
		step.Login, details = u, []string{"password"}
	}
	switch foreign := stored != "" && !u.Matches(stored); {
	case step.Login != nil && listed != nil && exceeds(listed, u):
		a.Lacking = append(a.Lacking, Omission{
			Kind: "user", Name: u.Name, Why: "the realm has a user of that name with further permissions, which this password would gain",
			Do: "rename one of them; or, if both are the same, run perdure user create",
		})
		return
	case foreign && len(grants) > 0:
		a.Lacking = append(a.Lacking, Omission{
			Kind: "user", Name: u.Name, Why: "the realm has a user of that name with a password of its own, which would gain these permissions",
			Do: "rename one of them; or, if both are the same, grant the permissions with perdure realm edit",
		})
		return
	case foreign:
		a.Warnings = append(a.Warnings, "user "+u.Name+": it keeps the password that it has in the realm")
	}
	if len(grants) > 0 {
		a.Users = append(a.Users, realm.User{Name: u.Name, Allow: grants})
	}
	for _, g := range grants {
		details = append(details, g.String())
	}
	if step.Detail = strings.Join(details, ", "); step.Detail == "" {
		return
	}
	a.Changes = append(a.Changes, step)
	for _, text := range u.Warnings {
		a.Warnings = append(a.Warnings, "user "+u.Name+": "+text)
	}
}

func listedUser(r *realm.Realm, name string) *realm.User {
	if i := slices.IndexFunc(r.Security.Users, func(u realm.User) bool { return u.Name == name }); i >= 0 {
		return &r.Security.Users[i]
	}
	return nil
}

// missingGrants returns the permissions of the file that a user lacks in the realm.
func (a *Access) missingGrants(r *realm.Realm, u *User) (grants []realm.Grant) {
	who := realm.Subject{Name: u.Name}
	for _, host := range slices.Sorted(maps.Keys(u.May)) {
		endpoint, _, _ := realm.VirtualHost{Name: host}.Stores()
		missing := slices.DeleteFunc(slices.Clone(u.May[host]), func(p realm.Permission) bool {
			return r.Security.Allows(who, p, realm.Object{Endpoint: endpoint, Store: endpoint})
		})
		if len(missing) > 0 && (hasHost(r.VirtualHosts, host) || hasHost(a.Hosts, host)) { // the plan names a virtual host that it leaves out
			grants = append(grants, realm.Grant{May: missing, Endpoints: []string{endpoint}})
		}
	}
	for _, g := range u.Patterns {
		has := slices.ContainsFunc(slices.Collect(r.Security.GrantsIn(who, g.VHost)), func(had *realm.Grant) bool { return samePatterns(*had, g) })
		switch {
		case has || !hasHost(r.VirtualHosts, g.VHost) && !hasHost(a.Hosts, g.VHost):
		case a.level < PatternsLevel:
			a.Lacking = append(a.Lacking, Omission{
				VHost: g.VHost, Kind: "permission", Name: u.Name, Why: PatternsTooEarly, Do: "run perdure realm upgrade, and import the file again",
			})
		case r.Security.HasPatterns(who, g.VHost):
			a.Warnings = append(a.Warnings, fmt.Sprintf("user %s: it also keeps its earlier patterns in virtual host %q; remove them with perdure realm edit",
				u.Name, g.VHost))
			fallthrough
		default:
			grants = append(grants, g)
		}
	}
	if u.Monitors && !r.Security.Allows(who, realm.MayReadRealm, realm.Object{}) {
		grants = append(grants, realm.Grant{May: []realm.Permission{realm.MayReadRealm}})
	}
	return grants
}

func samePatterns(a, b realm.Grant) bool {
	return a.VHost == b.VHost && a.Configure == b.Configure && a.Write == b.Write && a.Read == b.Read
}

// exceeds reports whether a user of the realm may have a permission that the file does not give.
func exceeds(listed *realm.User, u *User) bool {
	given := map[string][]realm.Permission{} // by endpoint, which is also the name of its store
	for host, may := range u.May {
		endpoint, _, _ := realm.VirtualHost{Name: host}.Stores()
		given[endpoint] = may
	}
	for _, g := range listed.Allow {
		if g.VHost != "" && !slices.ContainsFunc(u.Patterns, func(given realm.Grant) bool { return samePatterns(given, g) }) {
			return true
		}
		names := slices.Concat(g.Endpoints, g.Stores)
		for _, p := range g.May {
			if p == realm.MayReadRealm && u.Monitors {
				continue
			}
			if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(given[name], p) }) {
				return true
			}
		}
	}
	return len(listed.Roles) > 0
}
