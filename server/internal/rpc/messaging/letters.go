package messaging

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// movesLetters reports whether a transaction moves the dead letters of a virtual host. A gateway's own client asks for the reserve only for that.
func movesLetters(ctx context.Context, m *perdurepb.Transaction) bool {
	return m.GetUseReserve() && guard.CallerOf(ctx).Method == access.Keeper
}
