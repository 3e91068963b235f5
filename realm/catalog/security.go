package catalog

import (
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

func securityPage(s *realm.Security) *statepb.CatalogSecurity {
	if s == nil {
		return nil
	}
	out := &statepb.CatalogSecurity{}
	for _, r := range s.Roles {
		out.Roles = append(out.Roles, &statepb.CatalogRole{Name: r.Name, Allow: grantPages(r.Allow)})
	}
	for _, u := range s.Users {
		out.Users = append(out.Users, &statepb.CatalogRole{Name: u.Name, Roles: u.Roles, Allow: grantPages(u.Allow), Tags: u.Tags})
	}
	for _, i := range s.Issuers {
		out.Issuers = append(out.Issuers, &statepb.CatalogIssuer{Url: i.URL, Audience: i.Audience, Keys: i.Keys, UserClaim: i.UserClaim, RolesClaim: i.RolesClaim,
			Audiences: strings.Fields(i.Audiences)})
	}
	return out
}

func grantPages(grants []realm.Grant) (out []*statepb.CatalogGrant) {
	for _, g := range grants {
		page := &statepb.CatalogGrant{Endpoints: g.Endpoints, Stores: g.Stores, Clusters: g.Clusters}
		page.Vhost, page.Configure, page.Write, page.Read = g.VHost, g.Configure, g.Write, g.Read
		for _, p := range g.May {
			page.May = append(page.May, uint32(p))
		}
		out = append(out, page)
	}
	return out
}

func definedSecurity(p *statepb.CatalogSecurity) *realm.Security {
	if p == nil {
		return nil
	}
	s := &realm.Security{}
	for _, r := range p.GetRoles() {
		s.Roles = append(s.Roles, realm.Role{Name: r.GetName(), Allow: definedGrants(r.GetAllow())})
	}
	for _, u := range p.GetUsers() {
		s.Users = append(s.Users, realm.User{Name: u.GetName(), Roles: u.GetRoles(), Allow: definedGrants(u.GetAllow()), Tags: u.GetTags()})
	}
	for _, i := range p.GetIssuers() {
		s.Issuers = append(s.Issuers, realm.Issuer{URL: i.GetUrl(), Audience: i.GetAudience(), Keys: i.GetKeys(), UserClaim: i.GetUserClaim(), RolesClaim: i.GetRolesClaim(),
			Audiences: strings.Join(i.GetAudiences(), " ")})
	}
	return s
}

func definedGrants(pages []*statepb.CatalogGrant) (grants []realm.Grant) {
	for _, p := range pages {
		g := realm.Grant{Endpoints: p.GetEndpoints(), Stores: p.GetStores(), Clusters: p.GetClusters()}
		g.VHost, g.Configure, g.Write, g.Read = p.GetVhost(), p.GetConfigure(), p.GetWrite(), p.GetRead()
		for _, may := range p.GetMay() {
			g.May = append(g.May, realm.Permission(narrow(may)))
		}
		grants = append(grants, g)
	}
	return grants
}

// extendedKey is a page that exists since the state first had something that earlier versions
// would skip, or do not know. They refuse a state with this page.
const extendedKey = "x"

// Extended implements cluster.Extended.
func (m *Machine) Extended() bool { return m.extended.GetChanges() > 0 }

// extend counts a change that needs the page of extendedKey.
func (m *Machine) extend() {
	m.extended = &statepb.CatalogExtended{
		Changes: m.extended.GetChanges() + 1, Level: m.extended.GetLevel(), Secret: m.extended.GetSecret(), Importing: m.extended.GetImporting(),
	}
	m.put(extendedKey, m.extended)
}

// needsExtended reports whether a definition needs the command extended.
func needsExtended(r *realm.Realm) bool {
	return slices.ContainsFunc(realm.LaterKeys[1:], func(key string) bool { return len(realm.Uses(r, key)) > 0 })
}
