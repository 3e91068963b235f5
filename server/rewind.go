package server

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// RewindDurable implements perdurepb.AdminServer.
func (s *Server) RewindDurable(ctx context.Context, m *perdurepb.RewindDurableRequest) (*perdurepb.RewindDurableResponse, error) {
	t, err := s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	if m.GetFrom() == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "say from which message durable %s is rewound: an id or a time", m.GetDurable())
	}
	id, last, needs := uint64(0), uint64(0), ""
	err = t.onDurable(ctx, m.GetDurable(), func(svc *service.Service, d store.Durable) {
		id, needs = d.ID(), svc.RewindNeeds(d.ID(), startOf(m.GetFrom()))
		if st, ok := svc.Store(t.store.ID); ok {
			last = uint64(st.LastID())
		}
	})
	if from := m.GetFrom().GetId(); err == nil && from > max(last, 1) {
		err = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s has no message %v yet; its last one is %v", t.store.Name, message.ID(from), message.ID(last))
	}
	if err == nil {
		err = s.knowsDurables(ctx, t.cluster)
	}
	if err == nil && needs != "" {
		err = t.reachLevel(ctx, store.LevelRewind, needs)
	}
	var r store.Result
	if err == nil {
		r, err = t.propose(ctx, store.AppendRewind(nil, id, startOf(m.GetFrom())))
	}
	if err != nil {
		return nil, t.fault(err)
	}
	r.First = t.retainedFrom(ctx, r.First)
	s.logger.Info("durable rewound", "cluster", t.cluster.Name, "store", t.store.Name, "durable", m.GetDurable(), "from", r.First.String())
	s.noteDurable(ctx, t, m.GetDurable(), "rewound")
	return &perdurepb.RewindDurableResponse{FromId: uint64(r.First)}, nil
}

// retainedFrom returns the first retained message at or above an id. It returns the id itself if the
// store retains no such message, or if the group does not answer.
func (t *target) retainedFrom(ctx context.Context, from message.ID) message.ID {
	first := from
	if err := t.do(ctx, func(svc *service.Service) {
		if all, ok := svc.Durable(store.RetainedBy(t.store.ID)); ok {
			if id, _, ok := all.Pending().NextRun(from); ok {
				first = id
			}
		}
	}); err != nil {
		return from
	}
	return first
}
