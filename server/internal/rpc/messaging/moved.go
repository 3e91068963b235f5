package messaging

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
)

// deliverMoved sends what is left of a delivery whose entry the log has freed.
func (p *subscribeStream) deliverMoved(read *cutter, d *service.Delivery) error {
	var moved service.Delivery
	var some bool
	if err := p.target.Do(p.stream.Context(), func(svc *service.Core) { moved, some = svc.Relocate(p.sub.ID, *d) }); err != nil || !some {
		return err
	}
	if moved.Batch.Index == d.Batch.Index {
		return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "the log of service %s has replaced its content; subscribe again", p.target.Service.Name)
	}
	return p.deliver(read, &moved)
}
