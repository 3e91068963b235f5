package sites

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// ListSites implements perdurepb.AdminServer.
func (s *Sites) ListSites(context.Context, *perdurepb.ListSitesRequest) (*perdurepb.ListSitesResponse, error) {
	return nil, fault.SiteRefused("server %s cannot list sites yet", s.Process.Name)
}
