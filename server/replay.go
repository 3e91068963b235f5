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
	"github.com/perdure/perdure/server/service"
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

// The results of a step, besides a time to wait.
const (
	stepAgain time.Duration = -1 // there may be more work at once
	stepIdle  time.Duration = 0  // there is none until the service asks again
)

// whenAsked returns a function with which a service asks for work. That function does not block. A goroutine
// calls step until it returns stepIdle. If step returns a time, the goroutine waits that long, or until the
// service asks again.
func (s *Server) whenAsked(h *hosted, step func(context.Context, *hosted) time.Duration) func() {
	asked := newSignal()
	var running atomic.Bool
	work := func(ctx context.Context) {
		for ctx.Err() == nil && h.ready(ctx) && h.group.Err() == nil {
			select {
			case <-asked: // the step sees that work
			default:
			}
			switch wait := step(ctx, h); {
			case wait > 0:
				select {
				case <-asked:
				case <-time.After(wait):
				case <-ctx.Done():
				}
			case wait == stepIdle:
				if running.Store(false); len(asked) == 0 || !running.CompareAndSwap(false, true) {
					return
				}
			}
		}
	}
	return func() {
		if asked.send(); !s.stopping() && running.CompareAndSwap(false, true) {
			s.background(work)
		}
	}
}

// attend has a service's requests for background work carried out. The service has not started yet.
func (s *Server) attend(h *hosted, svc *service.Service) {
	svc.OnReplay, svc.OnUnread, svc.OnFailed = s.whenAsked(h, s.replay), s.whenAsked(h, s.readKeys), s.whenAsked(h, s.buryNext)
}

// replay brings each replay of the cluster one step further. It does nothing if this server does not lead, or
// if the cluster is suspended. It is a step of whenAsked.
func (s *Server) replay(running context.Context, h *hosted) time.Duration {
	ctx, cancel := context.WithTimeout(running, proposeTimeout)
	defer cancel()
	var list []store.Replay
	if err := h.group.Do(ctx, func(cluster.Now) {
		if _, leads := h.service.Leads(); leads && !h.service.Suspended() {
			list = h.service.Replays()
		}
	}); errors.Is(err, context.DeadlineExceeded) {
		return stepAgain
	} else if err != nil || len(list) == 0 {
		return stepIdle
	}
	for _, r := range list {
		if err := s.backfill(ctx, h, r); err != nil {
			s.logger.Warn("a replay waits", "cluster", h.cluster, "durable", r.Durable, "at", r.Next.String(), "err", err)
			pause(running, replayPause)
		}
	}
	return stepAgain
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
