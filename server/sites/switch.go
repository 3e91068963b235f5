package sites

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// SwitchSite implements perdurepb.AdminServer.
func (s *Sites) SwitchSite(context.Context, *perdurepb.SwitchSiteRequest) (*perdurepb.SwitchSiteResponse, error) {
	return nil, fault.SiteRefused("server %s cannot switch sites yet", s.Process.Name)
}
