package sites

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// SiteLost implements perdurepb.AdminServer.
func (s *Sites) SiteLost(*perdurepb.SiteLostRequest, perdurepb.Admin_SiteLostServer) error {
	return fault.SiteRefused("server %s cannot export lost messages yet", s.Process.Name)
}
