package admin

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// StopServer implements perdurepb.AdminServer. It answers before anything stops,
// because a later answer would not arrive.
func (adm *Admin) StopServer(ctx context.Context, m *perdurepb.StopServerRequest) (*perdurepb.StopServerResponse, error) {
	name := m.GetServer()
	if name != adm.Process.Name {
		if err := adm.Realm.Forming(); err != nil {
			return nil, fault.Of(err)
		}
		if _, ok := adm.Realm.View().Server(name); !ok {
			if err := adm.Realm.Confirm(ctx); err != nil { // that server may have registered a moment ago
				return nil, fault.Of(err)
			}
		}
		return nil, notServer(adm.Realm.View(), adm.Process.Name, name)
	}
	adm.Process.AskToStop()
	return &perdurepb.StopServerResponse{}, nil
}

// notServer sends the client on to the server that it meant, if the realm has such a server.
func notServer(v *catalog.View, self, name string) *fault.Fault {
	srv, ok := v.Server(name)
	if !ok {
		var names []string
		for _, other := range v.Servers {
			names = append(names, other.Name)
		}
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "no server %q has registered with the realm%s", name, fault.Suggest(name, names))
	}
	if srv.Client == "" {
		return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "this is server %s, and it does not know the address of server %s yet; try again, or give that address", self, name)
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "this is server %s, not %s", self, name)
	f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
	return f
}
