package server

import (
	"context"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/stored"
)

// readKeys reads the keys of messages that a durable with an order of keys will hand out, and tells
// the dispatch. It is a step of whenAsked.
func (s *Server) readKeys(ctx context.Context, h *hosted) time.Duration {
	var u service.Unread
	var found bool
	// Nobody asks again before this was answered, so there is no time limit.
	if err := h.group.Do(ctx, func(cluster.Now) { u, found = h.service.NextUnread() }); err != nil || !found {
		return stepIdle
	}
	keyed, err := stored.Keys(h.group.Log(), u)
	if err != nil {
		s.logger.Error("the keys of messages cannot be read, so they are not delivered", "cluster", h.cluster, "durable", u.Durable, "err", err)
		h.group.Go(func(cluster.Now) { h.service.Unreadable(u) })
		pause(ctx, replayPause)
		return stepAgain
	}
	h.group.Go(func(cluster.Now) { h.service.Learn(u, keyed) })
	return stepAgain
}
