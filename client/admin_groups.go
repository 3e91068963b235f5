package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// Roster describes a group or a lock.
type Roster struct {
	Name    string
	Token   uint64      // of the first member
	Sticky  bool        // of a group
	Members []Member    // first the active member of a group, or the holder of a lock
	Work    []GroupWork // of a group
}

// GroupWork counts the unfinished messages that a durable keeps for a group.
type GroupWork struct {
	Store, Durable string
	Messages       uint64
}

// Groups lists the groups in the cluster of an endpoint, by name. A group without members is there
// for as long as unfinished messages wait for it.
func (a *Admin) Groups(ctx context.Context, endpoint string) ([]Roster, error) {
	return a.rosters(ctx, "list groups", &perdurepb.ListRostersRequest{Endpoint: endpoint})
}

// Locks lists the locks that clients hold in the cluster of an endpoint, by name.
func (a *Admin) Locks(ctx context.Context, endpoint string) ([]Roster, error) {
	return a.rosters(ctx, "list locks", &perdurepb.ListRostersRequest{Endpoint: endpoint, Locks: true})
}

func (a *Admin) rosters(ctx context.Context, what string, request *perdurepb.ListRostersRequest) (list []Roster, err error) {
	for {
		page, err := route.Ask(ctx, a.c.router, what, route.Reads, route.RPC(perdurepb.AdminClient.ListRosters, request))
		if err != nil {
			return nil, err
		}
		for _, p := range page.Rosters {
			r := Roster{Name: p.Name, Token: p.Token, Sticky: p.Sticky, Members: membersOf(p.Members)}
			for _, w := range p.Work {
				r.Work = append(r.Work, GroupWork{w.Store, w.Durable, w.Messages})
			}
			list = append(list, r)
		}
		if request.From = page.Next; page.Next == "" {
			return list, nil
		}
	}
}

// ReleaseGroup lets other subscribers have the unfinished messages of a group that will not return,
// and returns their number. It fails with ErrConflict while the group has members.
func (a *Admin) ReleaseGroup(ctx context.Context, endpoint, group string) (uint64, error) {
	r, err := route.Ask(ctx, a.c.router, "release group", route.Repeats,
		route.RPC(perdurepb.AdminClient.ReleaseGroup, &perdurepb.ReleaseGroupRequest{Endpoint: endpoint, Group: group}))
	return r.GetMessages(), err
}
