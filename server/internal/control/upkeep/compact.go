package upkeep

import (
	"context"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// shortPause is the time between two steps of compaction while a disk is nearly full. A step takes
// space at once, and frees more only with the next checkpoint.
const shortPause = 100 * time.Millisecond

// compact moves some batches out of sparse entries. It is a step of whenAsked.
func (up *Upkeep) compact(ctx context.Context, h *hosted.Member) time.Duration {
	if h.Log.Space() == cluster.SpaceNone {
		return retryPause
	}
	c := up.Realm.View().ClusterByID(h.Cluster)
	short := c != nil && len(up.Finder.WithoutRoom(c)) > 0
	var list []store.Sparse
	var wait int64
	var ok bool
	// The service does not ask again before this was answered, so there is no time limit.
	if err := h.Group.Do(ctx, func(now cluster.Now) { list, wait, ok = h.Core.NextSparse(short, now) }); err != nil || !ok {
		return stepIdle
	}
	if wait > 0 {
		return time.Duration(wait)
	}
	commands, err := stored.Compacts(h.Group.Log(), list)
	if err != nil {
		up.Process.Logger.Error("messages cannot be read for compaction, so their log entry stays", "cluster", h.Cluster, "err", h.NameLost(err, 0))
	}
	for _, command := range commands {
		r, err := submit.One[store.Result](ctx, h.Group, command)
		if err != nil {
			return retryPause // the next sweep finds these batches again
		}
		if r.Code == store.OK {
			up.Process.Logger.Debug("batches compacted", "cluster", h.Cluster, "batches", r.Count, "bytes", len(command))
			h.Group.Go(func(cluster.Now) { h.Core.Compacted() })
		}
	}
	if short && len(commands) > 0 {
		return shortPause
	}
	return stepAgain
}
