package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

func (s *fakeServer) LeadCluster(ctx context.Context, r *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	return administer[*perdurepb.LeadClusterResponse](s, ctx, r)
}

// The old leader hands over and names the new one, which answers. A server of an earlier
// version does not know the call. It only matters if that server leads.
func TestLeadCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		old, leader := []string{"s1"}, "s2"
		w.admin = func(server string, request any) (any, error) {
			switch {
			case slices.Contains(old, server):
				return nil, status.Error(codes.Unimplemented, "unknown method")
			case server == leader && leader == "s3":
				return &perdurepb.LeadClusterResponse{Server: "s3"}, nil
			case server == leader:
				leader = "s3"
			}
			return nil, refuse(perdurepb.Reason_REASON_NOT_LEADER, leader)
		}
		if l, err := c.Admin().LeadCluster(t.Context(), "main", "main-3"); err != nil || l.Server != "s3" {
			t.Errorf("led by %+v: %v", l, err)
		}
		old = []string{"s3"}
		if _, err := c.Admin().LeadCluster(t.Context(), "main", "main-3"); !errors.Is(err, client.ErrCannotLead) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("led by an old server: %v", err)
		}
	})
}
