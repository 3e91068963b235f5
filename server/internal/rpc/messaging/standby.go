package messaging

import (
	"cmp"
	"context"
	"fmt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// SubscribeInTurn implements perdurepb.MessagesServer.
func (msg *Messaging) SubscribeInTurn(stream perdurepb.Messages_SubscribeInTurnServer) error {
	return msg.Subscribe(stream)
}

// attachInTurn attaches a subscriber, unless it must wait for its turn. Then since is not 0, and
// p.await attaches it later.
func (p *subscribeStream) attachInTurn(ctx context.Context, turn *perdurepb.Turn, d durableInfo, credit dispatch.Credit) (lineage uint64, since int64, err error) {
	t := p.target
	switch standard := d.kind == durable.KindStandard; {
	case turn == nil:
		lineage, err = p.attach(ctx, d, credit)
		return lineage, 0, err
	case standard != (turn.GetGroup() == ""):
		return 0, 0, fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v; a standby needs a standard durable, and a group a shared one", d.name, d.kind)
	case p.sub.Process == 0:
		return 0, 0, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a subscriber that waits for its turn must name its process")
	}
	p.inTurn, p.sub.Group, p.sub.Member = true, turn.GetGroup(), turn.GetMember()
	come := make(chan struct{})
	x := &service.Standby{Subscription: p.sub, Weight: turn.GetWeight(), Patience: int64(t.Cluster.Tuning.ClientTimeout), Turn: func() { close(come) }}
	x.Waited = turn.GetSince() != 0
	var waits bool
	var refused error
	var now uint64 // the lineage
	if err := t.Service.Group.Do(ctx, func(at cluster.Now) {
		logged, _ := t.Service.Core.Time()
		x.Since = cmp.Or(turn.GetSince(), max(logged, at.Wall))
		waits, refused = t.Service.Core.Wait(x)
		now = p.lineage(t.Service.Core, d.id)
	}); err != nil {
		return 0, 0, err
	}
	if refused != nil {
		return 0, 0, refused
	}
	if !waits {
		lineage, err = p.attach(ctx, d, credit)
		return lineage, 0, err
	}
	p.waitedIn, p.resumes = now, nil // a subscriber that waits keeps no messages, and their list may be long
	p.await = func() {
		select {
		case <-ctx.Done():
		case <-come:
			if _, err := p.attach(ctx, d, credit); err != nil {
				p.out.End(err)
			}
			if ctx.Err() != nil || p.over.Load() { // the stream has ended meanwhile
				p.detach()
			}
		}
	}
	return now, x.Since, nil
}

// takeTurn replicates the attachment of a standby whose turn has come, and returns its number.
func takeTurn(ctx context.Context, t *route.Target, sub *service.Subscription) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	var r store.Result
	done := make(chan error, 1)
	if err := t.Do(ctx, func(svc *service.Core) {
		if !svc.TakeTurn(sub, func(result store.Result, err error) { r = result; done <- err }) {
			done <- service.ErrForceClosed // its client waits again
		}
	}); err != nil {
		return 0, err
	}
	select {
	case err := <-done:
		if err == nil && r.Code != store.OK {
			err = fault.OfResult(r)
		}
		return r.Attach, err
	case <-t.Service.Group.Done():
		return 0, cluster.ErrStopped
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, context.Cause(ctx))
	}
}
