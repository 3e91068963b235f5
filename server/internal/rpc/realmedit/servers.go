package realmedit

import (
	"context"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// ChangeCoreServers implements perdurepb.AdminServer. It returns when the change is recorded.
func (ed *Editor) ChangeCoreServers(ctx context.Context, m *perdurepb.ChangeCoreServersRequest) (*perdurepb.ChangeCoreServersResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	if err := ed.Realm.Confirm(ctx); err != nil { // an old view may have these core servers, or lack one
		return nil, fault.Of(err)
	}
	v := ed.Realm.View()
	next := catalog.ChangeCore{Revision: v.CoreRevision + 1, Servers: slices.Sorted(slices.Values(m.GetServers()))}
	if slices.EqualFunc(v.Core, next.Servers, func(c catalog.CoreServer, name string) bool { return c.Name == name }) {
		return &perdurepb.ChangeCoreServersResponse{Revision: v.CoreRevision}, nil
	}
	if f := ed.refusesCore(ctx, v, next.Servers); f != nil {
		return nil, f
	}
	r, err := ed.Realm.SubmitAs(ctx, m, next.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "the core servers were not changed, or it is not known whether they were"); f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("an operator changes the core servers", "core", strings.Join(next.Servers, ","))
	return &perdurepb.ChangeCoreServersResponse{Revision: next.Revision}, nil
}

// refusesCore returns why these servers cannot be the core servers now, or nil.
func (ed *Editor) refusesCore(ctx context.Context, v *catalog.View, core []string) *fault.Fault {
	refuse := func(format string, args ...any) *fault.Fault {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed: "+format, args...)
	}
	if why := catalog.CheckCoreNumber(len(core)); why != "" {
		return refuse("%s", why)
	}
	ed.Peers.AwaitStarting(ctx, v, core)
	down := ed.Peers.Down()
	needed := ed.Realm.Needed("")
	for _, c := range v.Core {
		if down[c.Server] && !slices.Contains(core, c.Name) {
			delete(needed, c.Server)
		}
	}
	var silent []string
	for _, name := range core {
		srv, ok := v.Server(name)
		if !ok {
			var known []string
			for _, srv := range v.Servers {
				known = append(known, srv.Name)
			}
			return refuse("no server %q is registered%s; start it first", name, fault.Suggest(name, known))
		}
		if down[srv.ID] {
			silent = append(silent, name)
		}
		needed[srv.ID] = name
	}
	if len(silent) > 0 {
		return refuse("%s is down; start it, or leave it out of the list", strings.Join(silent, ", "))
	}
	return ed.Peers.RefusesOlder(ctx, uint32(v.Level), needed, "a core server of this realm")
}

// RemoveServer implements perdurepb.AdminServer.
func (ed *Editor) RemoveServer(ctx context.Context, m *perdurepb.RemoveServerRequest) (*perdurepb.RemoveServerResponse, error) {
	if err := ed.Realm.Forming(); err != nil {
		return nil, err
	}
	if err := ed.Realm.Confirm(ctx); err != nil {
		return nil, fault.Of(err)
	}
	v := ed.Realm.View()
	srv, ok := v.Server(m.GetServer())
	if !ok {
		return &perdurepb.RemoveServerResponse{}, nil
	}
	// The log decides whether the realm needs the server.
	why := v.Needs(srv.Name)
	if down, known := ed.Peers.Down()[srv.ID]; why == "" && (srv.Name == ed.Process.Name || known && !down) {
		why = "server " + srv.Name + " runs, and would register again; stop it first"
	}
	if why != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed: %s", why)
	}
	r, err := ed.Realm.Submit(ctx, catalog.RemoveServer{Name: srv.Name, Owner: m.GetOwner(), IgnoreLock: m.GetIgnoreLock()}.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "server "+srv.Name+" was not removed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	ed.Process.Logger.Info("an operator removes a server", "peer", srv.Name)
	_ = ed.Realm.Confirm(ctx) // so that this server's next status lacks it; the server is removed in any case
	return &perdurepb.RemoveServerResponse{Removed: true}, nil
}
