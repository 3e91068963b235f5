package messaging

import (
	"context"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// listedMembers is the number of members after which an answer ends. It has 3 MiB at most.
const listedMembers = 1024

// ListRosters implements perdurepb.AdminServer.
func (msg *Messaging) ListRosters(ctx context.Context, m *perdurepb.ListRostersRequest) (*perdurepb.ListRostersResponse, error) {
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	var r *perdurepb.ListRostersResponse
	if err == nil {
		err = t.Do(ctx, func(svc *service.Core) {
			r = listRosters(svc, store.RosterName{Lock: m.GetLocks(), Name: m.GetFrom()})
		})
	}
	if err != nil {
		return nil, msg.keysFault(err, t)
	}
	return r, nil
}

// listRosters returns a page of groups or locks. It includes groups that have only unfinished work.
func listRosters(svc *service.Core, from store.RosterName) *perdurepb.ListRostersResponse {
	page, found, members := &perdurepb.ListRostersResponse{}, map[string]*perdurepb.Roster{}, 0
	svc.Rosters(from, func(r *store.Roster) bool {
		if members >= listedMembers {
			page.Next = r.Name
			return false
		}
		members += len(r.Members)
		found[r.Name] = &perdurepb.Roster{Name: r.Name, Token: r.Token, Sticky: r.Sticky}
		for i := range r.Members {
			m := memberProto(&r.Members[i])
			m.Process, found[r.Name].Members = r.Members[i].Process, append(found[r.Name].Members, m)
		}
		return true
	})
	svc.Durables(0, func(d store.Durable) bool {
		for group, ids := range d.Owners {
			if from.Lock || group < from.Name || page.Next != "" && group >= page.Next {
				continue
			}
			if found[group] == nil {
				found[group] = &perdurepb.Roster{Name: group}
			}
			in, _ := svc.Store(d.Store())
			found[group].Work = append(found[group].Work, &perdurepb.GroupWork{Store: in.Name(), Durable: d.Name(), Messages: ids.Len()})
		}
		return !from.Lock
	})
	for _, name := range slices.Sorted(maps.Keys(found)) {
		page.Rosters = append(page.Rosters, found[name])
	}
	return page
}

// ReleaseGroup implements perdurepb.AdminServer.
func (msg *Messaging) ReleaseGroup(ctx context.Context, m *perdurepb.ReleaseGroupRequest) (*perdurepb.ReleaseGroupResponse, error) {
	if err := message.ValidName(m.GetGroup()); err != nil {
		return nil, fault.Of(err)
	}
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	if f := t.Suspended(); f != nil {
		return nil, f
	}
	var released uint64
	done := make(chan error, 1)
	err = t.Do(ctx, func(svc *service.Core) {
		if r := svc.Roster(store.RosterName{Name: m.GetGroup()}); r != nil {
			done <- fault.Newf(perdurepb.Reason_REASON_CONFLICT, "%v has members, which may be working on its messages; stop them first", r.RosterName)
			return
		}
		released = svc.Disown(m.GetGroup(), func(err error) { done <- err })
	})
	if err == nil {
		select {
		case err = <-done:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		return nil, t.StreamFault(err)
	}
	msg.Process.Logger.Info("work of a group released", "cluster", t.Cluster.Name, "name", m.GetGroup(), "messages", released)
	return &perdurepb.ReleaseGroupResponse{Messages: released}, nil
}
