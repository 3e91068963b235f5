package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/stored"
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

func startOf(from *perdurepb.From) *statepb.Start {
	if from == nil {
		return nil
	}
	return &statepb.Start{Id: from.GetId(), Time: from.GetTime()}
}

// replayer returns a function that makes the leader look through the retained messages for
// durables that were rewound, until none is left. It does not block.
func (s *Server) replayer(h *hosted) func() {
	return s.whenAsked(h, func() bool { return s.replay(h) })
}

// whenAsked returns a function that makes a goroutine call step until that returns false. It does
// not block. The goroutine begins when the group of h is set.
func (s *Server) whenAsked(h *hosted, step func() bool) func() {
	var calls atomic.Int64
	return func() {
		if calls.Add(1) > 1 {
			return // the goroutine will look again
		}
		s.background(func(ctx context.Context) {
			if !h.ready(ctx) {
				return
			}
			for {
				seen := calls.Load()
				for ctx.Err() == nil && step() {
				}
				if calls.Add(-seen) == 0 {
					return
				}
			}
		})
	}
}

// replay brings each replay of the cluster one step further. It returns false if there is none,
// if this server does not lead, or if the cluster is suspended.
func (s *Server) replay(h *hosted) bool {
	ctx, cancel := context.WithTimeout(context.Background(), proposeTimeout)
	defer cancel()
	var list []store.Replay
	if err := h.group.Do(ctx, func(cluster.Now) {
		if _, leads := h.service.Leads(); leads && !h.service.Suspended() {
			list = h.service.Replays()
		}
	}); err != nil || len(list) == 0 {
		return errors.Is(err, context.DeadlineExceeded)
	}
	for _, r := range list {
		if err := s.backfill(ctx, h, r); err != nil {
			s.logger.Warn("a replay waits", "cluster", h.cluster, "durable", r.Durable, "at", r.Next.String(), "err", err)
			select {
			case <-time.After(replayPause):
			case <-h.group.Done():
				return false
			}
		}
	}
	return true
}

// backfill brings one replay a step further.
func (s *Server) backfill(ctx context.Context, h *hosted, r store.Replay) error {
	matcher, err := message.ParseMatcher(orAll(r.Matcher))
	if err != nil {
		return err
	}
	most := replayBatches
	if matcher.All() {
		most = replayWhole
	}
	var found []store.Found
	var next message.ID
	if err := h.group.Do(ctx, func(cluster.Now) {
		found, next = h.service.Browse(r.Reading(), most)
	}); err != nil {
		return err
	}
	c, err := stored.Backfill(h.group.Log(), r, matcher, found, next)
	if err == nil {
		_, err = propose(ctx, h.group, store.AppendBackfill(nil, c))
	}
	return err
}
