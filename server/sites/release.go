package sites

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// ReleaseSite implements perdurepb.AdminServer.
func (s *Sites) ReleaseSite(context.Context, *perdurepb.ReleaseSiteRequest) (*perdurepb.ReleaseSiteResponse, error) {
	return nil, fault.SiteRefused("server %s cannot release sites yet", s.Process.Name)
}
