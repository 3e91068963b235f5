package httpapi

import (
	"context"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

// userRow is a user of the definition. It says nothing about passwords, because that needs write-realm.
type userRow struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles"`
	// Allow has the first maxGrants: the user's own, and then those of its roles. GrantCount counts all.
	Allow      []shownGrant `json:"allow"`
	GrantCount int          `json:"grant_count"`
}

type shownGrant struct {
	Role      string   `json:"role,omitempty"`
	May       []string `json:"may"`
	Endpoints []string `json:"endpoints,omitempty"`
	Stores    []string `json:"stores,omitempty"`
	Clusters  []string `json:"clusters,omitempty"`
	VHost     string   `json:"vhost,omitempty"`
	Configure string   `json:"configure,omitempty"`
	Write     string   `json:"write,omitempty"`
	Read      string   `json:"read,omitempty"`
}

type userList struct {
	Secured bool      `json:"secured"`
	Users   []userRow `json:"users"`
	Total   int       `json:"total"`
}

func listUsers(_ context.Context, c *call) (*userList, error) {
	security := c.api.server.Definition().Security
	if security == nil {
		return &userList{Users: []userRow{}}, nil
	}
	found := c.finder()
	users := slices.DeleteFunc(slices.Clone(security.Users), func(u realm.User) bool { return !found(u.Name) && !found(u.Roles...) })
	slices.SortFunc(users, func(a, b realm.User) int { return strings.Compare(a.Name, b.Name) })
	roles := map[string][]realm.Grant{}
	for _, role := range security.Roles {
		roles[role.Name] = role.Allow
	}
	rows := []userRow{}
	for _, u := range pageOf(c, users) {
		row := userRow{Name: u.Name, Roles: httpjson.ListOf(u.Roles), Allow: []shownGrant{}}
		row.add("", u.Allow)
		for _, role := range u.Roles {
			row.add(role, roles[role])
		}
		rows = append(rows, row)
	}
	return &userList{true, rows, len(users)}, nil
}

func (u *userRow) add(role string, grants []realm.Grant) {
	u.GrantCount += len(grants)
	for _, g := range grants[:min(len(grants), maxGrants-len(u.Allow))] {
		shown := shownGrant{role, []string{}, g.Endpoints, g.Stores, g.Clusters, g.VHost, g.Configure, g.Write, g.Read}
		for _, p := range g.May {
			shown.May = append(shown.May, p.String())
		}
		u.Allow = append(u.Allow, shown)
	}
}
