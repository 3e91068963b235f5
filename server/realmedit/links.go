package realmedit

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// PauseLink implements perdurepb.AdminServer.
func (ed *Editor) PauseLink(_ context.Context, m *perdurepb.PauseLinkRequest) (*perdurepb.PauseLinkResponse, error) {
	return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_LINK, "there is no link %q", m.GetLink())
}
