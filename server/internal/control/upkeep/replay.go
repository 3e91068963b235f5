package upkeep

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

const (
	// replayBatches is how many batches one Backfill is about, if their messages are compared
	// with a matcher. Otherwise it is about replayWhole batches, whose bytes are not read.
	replayBatches = 256
	replayWhole   = 4096
	// replayPause is how long a replay waits after an error.
	replayPause = 500 * time.Millisecond
)

// replay brings each replay of the cluster one step further. It does nothing if this server does not lead, or
// if the cluster is suspended. It is a step of whenAsked.
func (up *Upkeep) replay(running context.Context, h *hosted.Member) time.Duration {
	ctx, cancel := context.WithTimeout(running, submit.Timeout)
	defer cancel()
	var list []store.Replay
	if err := h.Group.Do(ctx, func(cluster.Now) {
		if _, leads := h.Core.Leads(); leads && !h.Core.Suspended() {
			list = h.Core.Replays()
		}
	}); errors.Is(err, context.DeadlineExceeded) {
		return stepAgain
	} else if err != nil || len(list) == 0 {
		return stepIdle
	}
	for _, r := range list {
		if err := up.backfill(ctx, h, r); err != nil && !errors.Is(err, cluster.ErrCollected) {
			up.Process.Logger.Warn("a replay waits", "cluster", h.Cluster, "durable", r.Durable, "at", r.Next.String(), "err", err)
			process.Pause(running, replayPause)
		}
	}
	return stepAgain
}

// backfill brings one replay a step further.
func (up *Upkeep) backfill(ctx context.Context, h *hosted.Member, r store.Replay) error {
	matcher, err := message.ParseStoredMatcher(translate.OrAll(r.Matcher))
	if err != nil {
		return err
	}
	most := replayBatches
	if matcher.All() && r.Priorities == 0 {
		most = replayWhole
	}
	var found []store.Found
	var next message.ID
	if err := h.Group.Do(ctx, func(cluster.Now) {
		found, next = h.Core.Browse(r.Reading(), most)
	}); err != nil {
		return err
	}
	c, err := stored.Backfill(h.Group.Log(), r, matcher, found, next)
	if err == nil {
		_, err = submit.One[store.Result](ctx, h.Group, store.AppendBackfill(nil, c))
	}
	return err
}
