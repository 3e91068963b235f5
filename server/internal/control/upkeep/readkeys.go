package upkeep

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/service/stored"
)

// readKeys reads the keys of messages that a durable with an order of keys will hand out, and tells
// the dispatch. It is a step of whenAsked.
func (up *Upkeep) readKeys(ctx context.Context, h *hosted.Member) time.Duration {
	var u service.Unread
	var found bool
	// Nobody asks again before this was answered, so there is no time limit.
	if err := h.Group.Do(ctx, func(cluster.Now) { u, found = h.Core.NextUnread() }); err != nil || !found {
		return stepIdle
	}
	keyed, err := stored.Keys(h.Group.Log(), u)
	if err != nil {
		h.Group.Go(func(cluster.Now) { h.Core.Unreadable(u) })
		if !errors.Is(err, cluster.ErrCollected) {
			up.Process.Logger.Error("the keys of messages cannot be read, so they are not delivered", "cluster", h.Cluster, "durable", u.Durable, "err", err)
			process.Pause(ctx, replayPause)
		}
		return stepAgain
	}
	h.Group.Go(func(cluster.Now) { h.Core.Learn(u, keyed) })
	return stepAgain
}
