package messaging

import (
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/spans"
)

// sendTraced sends a delivery, and records a span for each sampled message in it.
func (p *subscribeStream) sendTraced(r *perdurepb.SubscribeResponse) error {
	inflated := 0
	samples := p.messaging.Tracing.Sampled(spans.Deliver, r.GetBatch(), &inflated)
	if samples == nil {
		return p.stream.Send(r)
	}
	span := span(p.target, spans.Deliver, p.sub.Name)
	span.Durable, span.Start = p.name, time.Now()
	err := p.stream.Send(r)
	if span.End = time.Now(); err != nil {
		failSpan(&span, fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "the subscriber's stream has ended: %v", err))
	}
	d := r.GetDelivery()
	ranges, before := d.GetIds(), 0 // the messages in earlier ranges
	for _, span.Sample = range samples {
		for len(ranges) > 2 && span.Sample.At-before > int(ranges[1]-ranges[0]) {
			before += int(ranges[1]-ranges[0]) + 1
			ranges = ranges[2:]
		}
		span.ID, span.Deliveries = message.ID(ranges[0])+message.ID(span.Sample.At-before), 0
		if i, ok := slices.BinarySearch(d.GetCounted(), uint32(span.Sample.At)); ok {
			span.Deliveries = int(d.GetEnded()[i]) + int(d.GetPossible()[i])
		}
		p.messaging.Tracing.Record(span)
	}
	return err
}
