package messaging

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/service"
)

// maxShift bounds a shift in both directions: a new stream takes off all messages that the program still has.
const maxShift = 1 << 30

// steer checks and translates a Steer, and waits until its answer has room. It returns nil for nil.
func (p *subscribeStream) steer(ctx context.Context, m *perdurepb.Steer) (*service.Steer, error) {
	if m == nil {
		return nil, nil
	}
	pool := m.GetPool()
	if !p.steered {
		p.steered, p.pooled = true, pool != nil
	}
	bad := func(format string, args ...any) (*service.Steer, error) {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
	}
	switch streams := pool.GetStreams(); {
	case m.GetShift() > maxShift || m.GetShift() < -maxShift:
		return bad("a shift of %d messages; at most %d are allowed, up or down", m.GetShift(), maxShift)
	case pool != nil && !(p.idle && p.pooled):
		return bad("a stream can share a limit only if it was opened idle, and its first steer names the pool")
	case len(streams) > dispatch.MaxPoolStreams || !slices.IsSorted(streams):
		return bad("the pool names %d streams; it needs at most %d, in ascending order", len(streams), dispatch.MaxPoolStreams)
	}
	answer := &perdurepb.Steered{Token: m.GetToken(), PoolVersion: pool.GetVersion()}
	asks := m.GetNow()
	s := &service.Steer{Shift: m.GetShift(), Now: asks, Done: func(none bool) {
		answer.None = none
		if asks {
			answer.Glance = p.messaging.Virtual.QueueState(p.target, p.target.Service.Core, p.sub.Durable)
		}
		p.out.Put(delivered{steered: answer})
	}}
	if pool != nil {
		s.Key, s.Stream = dispatch.PoolKey{User: guard.CallerOf(ctx).Name, ID: pool.GetId()}, pool.GetStream()
		s.Pool = &dispatch.PoolState{Version: pool.GetVersion(), Limit: pool.GetLimit(), Carried: pool.GetCarried(), Streams: pool.GetStreams()}
	}
	return s, p.liveness.Acquire(ctx, p.steers)
}

// sendSteered answers a Steer. A deposed leader may lack messages, so it asks a majority before it says that there is none.
func (p *subscribeStream) sendSteered(answer *perdurepb.Steered) error {
	if answer.None {
		if err := p.target.Confirm(p.stream.Context()); err != nil || p.over.Load() {
			return err
		}
	}
	defer p.steers.Release(1)
	return p.stream.Send(&perdurepb.SubscribeResponse{Steered: answer})
}
