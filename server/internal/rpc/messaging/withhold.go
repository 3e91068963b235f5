package messaging

import (
	"errors"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
)

// A damaged entry does not end the stream of a subscriber. The subscriber could not settle the whole messages before it,
// and their deliveries would count as failed. Instead the stream withholds that delivery and all later ones.

// repairWait is how long a stream withholds deliveries while a member that may have a whole copy is away.
const repairWait = time.Second

// stopAt begins to withhold deliveries, because d has failed with cluster.ErrDamaged. If its messages are lost, the
// subscriber gets an error. Otherwise the stream tries again later.
func (p *subscribeStream) stopAt(d *service.Delivery, cause error) error {
	p.withholds = true
	if err := p.withhold(*d); err != nil {
		return err
	}
	if f := p.target.Fault(cause); f.Final {
		p.messaging.Process.Logger.Error("a subscriber has reached lost messages", "cluster", p.target.Cluster.Name, "durable", p.name, "err", f)
		return p.stream.Send(&perdurepb.SubscribeResponse{Error: f.Proto()})
	}
	time.AfterFunc(repairWait, func() { p.out.Put(delivered{again: true}) }) // so it is behind all withheld deliveries
	return nil
}

// withhold gives a delivery back, and keeps the service from making further ones.
func (p *subscribeStream) withhold(d service.Delivery) error {
	return p.target.Do(p.stream.Context(), func(svc *service.Core) { svc.Withhold(p.sub.ID, d) })
}

// deliverAgain ends the withholding.
func (p *subscribeStream) deliverAgain() error {
	p.withholds = false
	if err := p.stream.Send(&perdurepb.SubscribeResponse{Heartbeat: true}); err != nil { // the outbox was not idle, so it has sent none
		return err
	}
	return p.target.Do(p.stream.Context(), func(svc *service.Core) { svc.DeliverAgain(p.sub.ID) })
}

// cutShort gives back the deliveries of a take from the nth on, because that one has failed with cause. It returns the
// error for the take, which is nil if the take has messages before these.
func (p *takeStream) cutShort(a service.Answer, n int, cause error) (*fault.Fault, error) {
	if !errors.Is(cause, cluster.ErrDamaged) {
		return nil, cause
	}
	err := p.target.Do(p.stream.Context(), func(svc *service.Core) { svc.WithholdTaken(p.taker, a.Lease, a.Deliveries[n:]) })
	if err != nil || n > 0 {
		return nil, err
	}
	return p.target.Fault(cause), nil
}
