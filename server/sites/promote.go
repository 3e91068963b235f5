package sites

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// PromoteSite implements perdurepb.AdminServer.
func (s *Sites) PromoteSite(context.Context, *perdurepb.PromoteSiteRequest) (*perdurepb.PromoteSiteResponse, error) {
	return nil, fault.SiteRefused("server %s cannot promote sites yet", s.Process.Name)
}
