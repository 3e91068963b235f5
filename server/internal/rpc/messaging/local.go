package messaging

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// mayRefuseLocal returns why a subscriber cannot refuse the messages of its own client, or nil.
func (p *subscribeStream) mayRefuseLocal(kind durable.Kind) error {
	if kind != durable.KindStandard {
		return fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "only the subscriber of a standard durable can refuse the messages of its own client, and this durable is %v", kind)
	}
	if p.sub.Process == 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "no_local needs process, which identifies the client")
	}
	return nil
}

// refuseLocal has the state machine leave out what the subscriber's own client publishes, or stops
// that if the subscriber does not want it any more. The subscriber has attached.
func (p *subscribeStream) refuseLocal(ctx context.Context) error {
	var process uint64
	var sessions []uint64
	refused := false
	err := p.target.Do(ctx, func(svc *service.Core) {
		if p.noLocal {
			process, sessions = p.sub.Process, svc.RefuseLocal(p.sub)
		}
		d, ok := svc.Durable(p.sub.Durable)
		refused = ok && d.NoLocal() != 0
	})
	if err != nil || !p.noLocal && !refused {
		return err
	}
	_, err = p.target.Propose(ctx, store.AppendNoLocal(nil, &statepb.NoLocal{Durable: p.sub.Durable, Process: process, Sessions: sessions}))
	return err
}

// tellRefusing names the session of a publisher to the durables whose subscribers refuse the
// messages of its client.
func (p *publishStream) tellRefusing(ctx context.Context, durables []uint64) error {
	for _, id := range durables {
		_, err := submit.One[store.Result](ctx, p.target.Service.Group, store.AppendNoLocal(nil, &statepb.NoLocal{Durable: id, Process: p.keeping.Process, Sessions: []uint64{p.session}}))
		if err != nil { // a durable that is gone, or has another subscriber, refuses nothing
			return err
		}
	}
	return nil
}
