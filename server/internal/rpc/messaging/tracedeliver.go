package messaging

import (
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/spans"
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
	p.messaging.recordDelivery(span, r.GetDelivery(), samples, err)
	return err
}

// sendTraced sends a frame, and records a span for each sampled message in it.
func (p *takeStream) sendTraced(r *perdurepb.TakeResponse) error {
	span, inflated := span(p.target, spans.Deliver, p.first.GetName()), 0
	span.Durable, span.Start = p.first.GetDurable(), time.Now()
	err := p.stream.Send(r)
	for _, b := range r.GetBatches() {
		p.messaging.recordDelivery(span, b.GetDelivery(), p.messaging.Tracing.Sampled(spans.Deliver, b.GetBatch(), &inflated), err)
	}
	return err
}

// recordDelivery records the spans of a delivery that was sent just now, with the result err.
func (msg *Messaging) recordDelivery(span spans.Span, d *perdurepb.Delivery, samples []spans.Sample, err error) {
	if span.End = time.Now(); err != nil {
		failSpan(&span, fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "the subscriber's stream has ended: %v", err))
	}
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
		msg.Tracing.Record(span)
	}
}
