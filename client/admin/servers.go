package admin

import (
	"context"
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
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
func (a *Client) CoreServers(ctx context.Context) (*CoreServers, error) {
	r, err := route.Ask(ctx, a.router, "core servers", route.Reads, route.RPC(perdurepb.AdminClient.CoreServers, &perdurepb.CoreServersRequest{}))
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
func (a *Client) ChangeCoreServers(ctx context.Context, servers []string, opts ...client.EditOption) (*CoreServers, error) {
	edit := editOf(opts)
	request := &perdurepb.ChangeCoreServersRequest{Servers: servers, Owner: edit.Owner, IgnoreLock: edit.IgnoreLock}
	changed, err := route.Ask(ctx, a.router, "change core servers", route.Repeats, route.RPC(perdurepb.AdminClient.ChangeCoreServers, request))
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
		if !route.Sleep(ctx, corePoll) {
			return nil, fmt.Errorf("the core servers are changing, and continue to do so: %w", context.Cause(ctx))
		}
	}
}

// RemoveServer makes the realm forget a server. The server must be stopped, must not be a core server,
// and must host no service. If it starts again, it joins as a new server. RemoveServer reports whether
// the realm knew the server. It may be called again. It raises the level of the realm: see
// [Client.RaiseLevel].
func (a *Client) RemoveServer(ctx context.Context, server string, opts ...client.EditOption) (bool, error) {
	edit := editOf(opts)
	r, err := route.Ask(ctx, a.router, "remove server", route.Repeats,
		route.RPC(perdurepb.AdminClient.RemoveServer, &perdurepb.RemoveServerRequest{Server: server, Owner: edit.Owner, IgnoreLock: edit.IgnoreLock}))
	return r.GetRemoved(), err
}

// DisconnectClient ends all streams of a client, which it names by ID or name, and returns how many there were.
// The client sees ErrDisconnected, and continues at once as after every lost connection. With keepOut,
// the servers refuse it for that time. They do not remember that after a restart.
func (a *Client) DisconnectClient(ctx context.Context, name string, keepOut time.Duration) (streams uint64, err error) {
	if keepOut < 0 {
		return 0, clienterr.Refusal(client.ErrInvalidArgument, nil, "keep out for %v: it cannot be negative", keepOut)
	}
	answers, err := route.EachServer(ctx, a.router, "disconnect client",
		route.RPC(perdurepb.AdminClient.DisconnectClient, &perdurepb.DisconnectClientRequest{Client: name, RefuseMs: uint64(keepOut.Milliseconds())}))
	for _, r := range answers {
		streams += r.Streams
	}
	return streams, err
}
