package client_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// The refusal of a server of an earlier release has its name, and the advice to upgrade.
func TestEarlierServerIsNamed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var level uint32
		var changes []*perdurepb.Change
		w.admin = func(_ string, request any) (any, error) {
			switch request.(type) {
			case *perdurepb.StatusRequest:
				return &perdurepb.StatusResponse{Server: "elder", NewestLevel: level}, nil
			case *perdurepb.PlanRealmRequest:
				return &perdurepb.PlanRealmResponse{Changes: changes}, nil
			case keeping:
				return nil, refuse(perdurepb.Reason_REASON_REALM_INVALID, "")
			}
			return nil, status.Error(codes.Unimplemented, "unknown method")
		}
		c := w.connect()
		defer closeAll(t, c)
		ctx, admin := t.Context(), c.Admin()
		named := func(_ any, err error) bool {
			t.Log(err)
			return err != nil && strings.Contains(err.Error(), "server elder runs an earlier version") && strings.Contains(err.Error(), "upgrade all servers first")
		}
		changes = []*perdurepb.Change{{Path: "clusters[b].stores[s]", Action: "create"}, {Path: "clusters[a].stores[s]", Action: "delete"}}
		if !named(admin.PauseLink(ctx, "up")) || !named(admin.ApplyRealm(ctx, nil, "")) || !named(admin.PlanRealm(ctx, nil, "")) {
			t.Error("the last error does not name the server")
		}

		changes = append(changes, &perdurepb.Change{Path: "clusters[a]", Action: "delete"})
		if _, err := admin.PlanRealm(ctx, nil, ""); err != nil {
			t.Errorf("a deleted cluster takes its store with it in every release: %v", err)
		}
		level = 1
		if _, err := admin.ApplyRealm(ctx, nil, ""); !errors.Is(err, client.ErrRealmInvalid) || named(nil, err) {
			t.Errorf("a server of this release refuses with %v", err)
		}
	})
}
