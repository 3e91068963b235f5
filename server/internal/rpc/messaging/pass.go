package messaging

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// maxPassedCredit bounds the credit of a subscriber for messages that are not stored, and with it
// the memory that they take while they wait for the client.
const maxPassedCredit = 64 << 20

// passing is for publishers whose messages are not stored.
type passing struct {
	on      bool
	refused uint32 // the last attempt in which a batch was refused; used by the receiver
}

// pass hands a batch to the connected subscribers, and stores nothing. As in the log, a refused batch
// closes its attempt, so that the client can send the later ones again.
func (p *publishStream) pass(ctx context.Context, m *perdurepb.PublishFrame) error {
	sequence, attempt, batch := m.GetSequence(), m.GetAttempt(), m.GetBatch()
	m.Take() // the streams of the subscribers read the memory, so it is not released
	if err := p.liveness.Acquire(ctx, p.window); err != nil {
		return err
	}
	if attempt <= p.passing.refused {
		p.out.Put(published{sequence: sequence, attempt: attempt, result: store.Result{Code: store.Aborted}})
		return nil
	}
	refused, err := p.checkInTurn(ctx, sequence, batch)
	if err != nil {
		return err
	}
	b, err := message.ParseBatch(batch)
	if refused != nil || err != nil {
		p.passing.refused = attempt
		p.out.Put(published{sequence: sequence, attempt: attempt, refused: refused, result: store.Result{Code: store.Corrupt}})
		return nil
	}
	svc := p.target.Service.Core
	passing := service.Passing{Store: p.target.Store.ID, Process: p.keeping.Process, Data: batch, Batch: b}
	p.target.Service.Group.Go(func(now cluster.Now) {
		handed, missed, err := svc.Pass(passing, now)
		if err != nil {
			p.out.End(err)
			return
		}
		p.out.Put(published{sequence: sequence, attempt: attempt, missed: missed, result: store.Result{Count: uint32(b.Count()), Interested: handed+missed > 0}})
	})
	return nil
}

// deliverPassed sends messages that are not stored.
func (p *subscribeStream) deliverPassed(d *service.Delivery) error {
	r := &perdurepb.SubscribeResponse{
		Delivery: &perdurepb.Delivery{Nonpersistent: true, Stamp: d.Passed.Stamp, Bytes: d.Bytes, Missed: d.Passed.Missed},
		Batch:    d.Passed.Batch,
	}
	if d.Passed.At != nil {
		var err error
		if r.Batch, err = message.AppendSelection(nil, r.Batch, d.Passed.At); err != nil {
			return err
		}
	}
	return p.stream.Send(r)
}
