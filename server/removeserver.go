package server

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// RemoveServer implements perdurepb.AdminServer.
func (s *Server) RemoveServer(ctx context.Context, m *perdurepb.RemoveServerRequest) (*perdurepb.RemoveServerResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	if err := s.realm.confirm(ctx); err != nil {
		return nil, fault.Of(err)
	}
	v := s.realm.view()
	srv, ok := v.Server(m.GetServer())
	if !ok {
		return &perdurepb.RemoveServerResponse{}, nil
	}
	// The log decides whether the realm needs the server. A refusal here leaves the level as it is.
	why := v.Needs(srv.Name)
	if down, known := s.down()[srv.ID]; why == "" && (srv.Name == s.config.Name || known && !down) {
		why = "server " + srv.Name + " runs, and would register again; stop it first"
	}
	if why != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed: %s", why)
	}
	if err := s.reachRealmLevel(ctx, catalog.LevelRemoveServer, "removing a server"); err != nil {
		return nil, fault.Of(err)
	}
	r, err := s.realm.submit(ctx, catalog.RemoveServer{Name: srv.Name, Owner: m.GetOwner(), IgnoreLock: m.GetIgnoreLock()}.Encode(), true)
	if f := changeFault(ctx, r, err, "server "+srv.Name+" was not removed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	s.logger.Info("an operator removes a server", "peer", srv.Name)
	_ = s.realm.confirm(ctx) // so that this server's next status lacks it; the server is removed in any case
	return &perdurepb.RemoveServerResponse{Removed: true}, nil
}
