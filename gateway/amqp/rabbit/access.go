package rabbit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/realm"
)

// A name of the file may belong to another person in the realm. No password may gain a permission through that: not the file's, and not the realm's.
// For example, the realm's admin has write-realm and only a certificate. RabbitMQ's admin is then left out, because its password would open the realm.
// The import recognizes its own earlier work by the hash, so a second run can complete the first.

// Access has the virtual hosts that a file adds to a realm, and the users that it adds or changes.
type Access struct {
	Changes  []Step   `json:"changes"`
	Warnings []string `json:"warnings,omitempty"`

	Hosts   []realm.VirtualHost `json:"-"`
	Users   []realm.User        `json:"-"` // with all the grants and tags that they then have
	Lacking []Omission          `json:"-"`

	named []string // the virtual hosts of the file that the realm has afterwards
}

// Step is one change of an [Access].
type Step struct {
	Action string `json:"action"` // create or change
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Detail string `json:"detail"`

	Login *User `json:"-"` // nil unless the step sets a password
}

// PlanAccess returns what a file adds to a realm of a level. hashes are those of the realm's passwords, by user.
func PlanAccess(r *realm.Realm, hosts []*Host, logins *Logins, hashes map[string]string) Access {
	a := Access{Changes: []Step{}, Lacking: slices.Clone(logins.Lacking)}
	a.addHosts(r, hosts)
	for _, h := range hosts {
		if hasHost(r.VirtualHosts, h.Name) || a.Adds(h.Name) { // the plan names a virtual host that it leaves out
			a.named = append(a.named, h.Name)
		}
	}
	a.addUsers(r, logins.Users, hashes)
	for _, u := range logins.Outside {
		if r.Security != nil && slices.ContainsFunc(a.named, func(host string) bool { return namesHost(r.Security.OnlyUser(u.Name), host) }) {
			a.addUser(r, u, hashes[u.Name])
		}
	}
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
	others := len(a.Lacking) // if the plan leaves the whole user out, it names only that
	listed, next := listedUser(r, u.Name), r.Security.OnlyUser(u.Name)
	changes := append(a.setPermissions(next, u), a.setTags(next, u)...)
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
		a.Lacking = append(a.Lacking[:others], Omission{
			Kind: "user", Name: u.Name, Why: "the realm has a user of that name with further permissions, which this password would gain",
			Do: "rename one of them; or, if both are the same, run perdure user create",
		})
		return
	case foreign && len(changes) > 0:
		a.Lacking = append(a.Lacking[:others], Omission{
			Kind: "user", Name: u.Name, Why: "the realm has a user of that name with another password, so that user keeps the permissions that it has",
			Do: "rename one of them; or, if both are the same, change the permissions with perdure realm edit",
		})
		return
	case foreign:
		a.Warnings = append(a.Warnings, "user "+u.Name+": it keeps the password that it has in the realm")
	}
	if len(changes) > 0 {
		a.Users = append(a.Users, next.Users[0])
	}
	if step.Detail = strings.Join(append(details, changes...), ", "); step.Detail == "" {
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

// setPermissions gives the only user of s what the file has for it in each virtual host, and no more. It describes the changes.
func (a *Access) setPermissions(s *realm.Security, u *User) (changes []string) {
	for _, host := range a.named {
		grants := a.grantsIn(u, host)
		replaces := namesHost(s, host)
		if len(grants) == 0 && !replaces || len(grants) > 0 && hasAll(s, u.Name, host, grants) {
			continue
		}
		if err := replaceGrants(s, u.Name, host, grants); err != nil {
			a.refuse(host, "permission", u.Name, err)
			continue
		}
		if replaces {
			changes = append(changes, fmt.Sprintf("no earlier permission in virtual host %q", host))
		}
		for _, g := range grants {
			changes = append(changes, g.String())
		}
	}
	return changes
}

// grantsIn returns those that the realm can give a user for its permission in a virtual host.
func (a *Access) grantsIn(u *User, host string) (grants []realm.Grant) {
	if may := u.May[host]; may != nil {
		grants = append(grants, realm.Grant{May: may, Endpoints: []string{objectOf(host).Endpoint}})
	}
	at := slices.IndexFunc(u.Patterns, func(g realm.Grant) bool { return g.VHost == host })
	if at >= 0 {
		grants = append(grants, u.Patterns[at])
	}
	return grants
}

// namesHost reports whether a grant of the only user of s names a virtual host.
func namesHost(s *realm.Security, host string) bool {
	return slices.ContainsFunc(s.Users[0].Allow, func(g realm.Grant) bool {
		endpoint := objectOf(host).Endpoint
		return g.VHost == host || slices.Contains(g.Endpoints, endpoint) || slices.Contains(g.Stores, endpoint)
	})
}

// hasAll reports whether a user has what some grants on a virtual host give, and no more.
func hasAll(s *realm.Security, user, host string, grants []realm.Grant) bool {
	who := realm.Subject{Name: user}
	for _, g := range grants {
		lacks := slices.ContainsFunc(g.May, func(p realm.Permission) bool { return !s.Allows(who, p, objectOf(host)) })
		if lacks || g.VHost != "" && !s.HasPatterns(who, host) {
			return false
		}
	}
	return hasExactly(s, user, patternsOf(host, grants))
}

// setTags is setPermissions for the tags.
func (a *Access) setTags(s *realm.Security, u *User) (changes []string) {
	who, before := realm.Subject{Name: u.Name}, s.Users[0]
	if _, administers := powerOf(s, who); administers && slices.Contains(u.Tags, "administrator") { // no tag could give more
		return nil
	}
	read := s.Allows(who, realm.MayReadRealm, realm.Object{})
	if err := PutUser(s, u.Name, u.Tags); err != nil {
		s.Users[0] = before
		a.refuse("", "user", u.Name, err)
		return nil
	}
	if tags := s.Users[0].Tags; tags != before.Tags {
		changes = append(changes, "tags: ["+strings.ReplaceAll(tags, ",", ", ")+"]")
	}
	switch reads := s.Allows(who, realm.MayReadRealm, realm.Object{}); {
	case reads && !read:
		changes = append(changes, realm.Grant{May: []realm.Permission{realm.MayReadRealm}}.String())
	case read && !reads:
		changes = append(changes, "no read-realm")
	}
	return changes
}

// refuse leaves out a change after which a user would have more than the file says.
func (a *Access) refuse(host, kind, name string, err error) {
	why := err.Error()
	if conflict, ok := errors.AsType[*ConflictError](err); ok {
		why = conflict.why
	}
	a.Lacking = append(a.Lacking, Omission{VHost: host, Kind: kind, Name: name, Why: why, Do: "change that with perdure realm edit, and import the file again"})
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
			if p == realm.MayReadRealm && slices.ContainsFunc(u.Tags, monitors) {
				continue
			}
			if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(given[name], p) }) {
				return true
			}
		}
	}
	return len(listed.Roles) > 0
}
