package client

import (
	"context"
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// CoreServers are the servers that keep the realm definition.
type CoreServers struct {
	// Revision counts the changes of the core servers.
	Revision uint64 `json:"revision"`
	// Changing means that the latest change is not complete.
	Changing bool         `json:"changing"`
	Servers  []CoreServer `json:"servers"` // by name; those that leave come last
}

// CoreServer is one of the core servers.
type CoreServer struct {
	Name    string `json:"name"`
	Address string `json:"address"` // for other servers, as in --core
	State   string `json:"state"`   // leader, follower, rejoining (it copies the data, and has no vote) or down
	// Leaving means that it becomes an auxiliary server when the change is complete.
	Leaving bool `json:"leaving"`
}

// CoreServers returns the core servers with their states.
func (a *Admin) CoreServers(ctx context.Context) (*CoreServers, error) {
	r, err := ask(ctx, a.c.router, "core servers", reads, rpc(perdurepb.AdminClient.CoreServers, &perdurepb.CoreServersRequest{}))
	if err != nil {
		return nil, err
	}
	out := &CoreServers{Revision: r.GetRevision(), Changing: r.GetChanging()}
	for _, s := range r.GetServers() {
		out.Servers = append(out.Servers, CoreServer{Name: s.GetName(), Address: s.GetAddress(), State: s.GetState(), Leaving: s.GetLeaving()})
	}
	return out, nil
}

// corePoll is how often ChangeCoreServers asks whether the change is complete.
const corePoll = 100 * time.Millisecond

// ChangeCoreServers makes exactly the named servers the core servers, while the realm works. There
// must be 1, 3, 5 or 7, and all must run. It returns when the change is complete: the new ones have
// the data and a vote, and the others are auxiliary servers, which can be stopped. If ctx ends
// before that, the change continues. It may be called again.
func (a *Admin) ChangeCoreServers(ctx context.Context, servers []string, opts ...EditOption) (*CoreServers, error) {
	request := &perdurepb.ChangeCoreServersRequest{Servers: servers}
	for _, o := range opts {
		o.changeCore(request)
	}
	changed, err := ask(ctx, a.c.router, "change core servers", repeats, rpc(perdurepb.AdminClient.ChangeCoreServers, request))
	if err != nil {
		return nil, err
	}
	for {
		now, err := a.CoreServers(ctx)
		if err != nil {
			return nil, fmt.Errorf("the core servers are changing, and continue to do so: %w", err)
		}
		if now.Revision >= changed.GetRevision() && !now.Changing {
			return now, nil
		}
		if !sleep(ctx, corePoll) {
			return nil, fmt.Errorf("the core servers are changing, and continue to do so: %w", context.Cause(ctx))
		}
	}
}

// RemoveServer makes the realm forget a server. The server must be stopped, must not be a core server,
// and must host no service. If it starts again, it joins as a new server. RemoveServer reports whether
// the realm knew the server. It may be called again. It raises the level of the realm: see
// [Admin.RaiseLevel].
func (a *Admin) RemoveServer(ctx context.Context, server string, opts ...EditOption) (bool, error) {
	var edit perdurepb.ChangeCoreServersRequest
	for _, o := range opts {
		o.changeCore(&edit)
	}
	r, err := ask(ctx, a.c.router, "remove server", repeats,
		rpc(perdurepb.AdminClient.RemoveServer, &perdurepb.RemoveServerRequest{Server: server, Owner: edit.GetOwner(), IgnoreLock: edit.GetIgnoreLock()}))
	return r.GetRemoved(), err
}
