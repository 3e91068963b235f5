package reconcile

import (
	"context"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// floorTokens gives a definition the realm's floor of tokens, if a site was ever promoted. Above that floor, tokens
// count on by one and do not follow the clock. So the clock is added here: a cluster that is new, formed again or
// restored then continues above all tokens that a lost log has given.
func floorTokens(ctx context.Context, h *hosted.Member, v *catalog.View, definition *statepb.Deploy) error {
	if v.TokenFloor() == 0 {
		return nil
	}
	return h.Group.Do(ctx, func(now cluster.Now) {
		definition.TokenFloor = v.TokenFloor() + uint64(time.Unix(0, now.Wall).Add(tokenLead).UnixMicro())
	})
}
