package client_test

import (
	"context"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/admin"
)

func (s *fakeServer) LeadCluster(ctx context.Context, r *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	return administer[*perdurepb.LeadClusterResponse](s, ctx, r)
}

// The old leader hands over and names the new one, which answers.
func TestLeadCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		leader := "s2"
		w.admin = func(server string, request any) (any, error) {
			switch {
			case server == leader && leader == "s3":
				return &perdurepb.LeadClusterResponse{Server: "s3"}, nil
			case server == leader:
				leader = "s3"
			}
			return nil, refuse(perdurepb.Reason_REASON_NOT_LEADER, leader)
		}
		if l, err := admin.New(c).LeadCluster(t.Context(), "main", "main-3"); err != nil || l.Server != "s3" {
			t.Errorf("led by %+v: %v", l, err)
		}
	})
}
