package spans

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/perdure/perdure/internal/spannames"
	"github.com/perdure/perdure/message"
)

// Kind says what a server did with a message.
type Kind uint8

// The kinds of spans.
const (
	Publish   Kind = iota // the leader received it, and decided its outcome
	Replicate             // a follower wrote it to its log
	Deliver               // the leader sent it to a subscriber
	kinds
)

// Span is a finished span of one message. Empty fields are left out.
type Span struct {
	Kind       Kind
	Sample     Sample
	Start, End time.Time
	ID         message.ID // 0 if the message was not stored

	Cluster, Durability, Store, Endpoint, Durable, Client string

	Duplicate  bool // Publish: the store had the message already
	Copy       bool // Replicate: a server has made the message, so it has no publish span
	Deliveries int  // Deliver: how often the message may have been delivered before

	Reason, Problem string // of a failure
}

// publishID returns the id of the span in which the message was stored.
func (s *Span) publishID() (id trace.SpanID) {
	data := append(append([]byte(nil), s.Sample.trace[:]...), s.Sample.parent[:]...)
	sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(data, uint64(s.ID)), s.Store...))
	copy(id[:], sum[:])
	id[0] |= 1 // a valid id is not 0
	return id
}

// emit gives the span to the SDK. Its parent is the publisher's span, so that the trace holds
// together if a server has dropped its spans, or was killed.
func (s *Span) emit(tracer trace.Tracer, server string) {
	parent := s.Sample.context()
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), parent)
	operation, kind, destination := spannames.Publish, trace.SpanKindServer, s.Endpoint
	switch s.Kind {
	case Replicate:
		operation, kind, destination = spannames.Replicate, trace.SpanKindInternal, s.Store
	case Deliver:
		operation, kind = spannames.Deliver, trace.SpanKindProducer
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(kind), trace.WithTimestamp(s.Start), trace.WithAttributes(s.attributes(operation, server)...)}
	switch {
	case s.ID == 0 || s.Copy:
	case s.Kind == Publish && !s.Duplicate:
		ctx = context.WithValue(ctx, spanIDKey{}, s.publishID())
	default:
		options = append(options, trace.WithLinks(trace.Link{SpanContext: parent.WithSpanID(s.publishID())}))
	}
	_, span := tracer.Start(ctx, operation.Span(destination), options...)
	if s.Reason != "" {
		span.SetStatus(codes.Error, s.Problem)
	}
	span.End(trace.WithTimestamp(s.End))
}

func (s *Span) attributes(operation spannames.Operation, server string) []attribute.KeyValue {
	list := operation.Attributes()
	for _, a := range []attribute.KeyValue{
		spannames.Server.String(server), spannames.Cluster.String(s.Cluster), spannames.Durability.String(s.Durability), spannames.Store.String(s.Store),
		spannames.Destination.String(s.Endpoint), spannames.Subscription.String(s.Durable), spannames.ClientID.String(s.Client), spannames.ErrorType.String(s.Reason),
	} {
		if a.Value.AsString() != "" {
			list = append(list, a)
		}
	}
	if s.ID != 0 {
		list = append(list, spannames.MessageID.String(s.ID.String()))
	}
	if s.Duplicate {
		list = append(list, spannames.Duplicate.Bool(true))
	}
	if s.Kind == Deliver {
		list = append(list, spannames.DeliveryCount.Int(s.Deliveries))
	}
	return list
}

// spanIDKey marks the id that a context prescribes for the next span.
type spanIDKey struct{}

// ids gives a span the id that its context prescribes, or a random one.
type ids struct{}

func (g ids) NewIDs(ctx context.Context) (id trace.TraceID, _ trace.SpanID) {
	_, _ = rand.Read(id[:]) // it never fails
	return id, g.NewSpanID(ctx, id)
}

func (ids) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	id, _ := ctx.Value(spanIDKey{}).(trace.SpanID)
	for !id.IsValid() {
		_, _ = rand.Read(id[:]) // it never fails
	}
	return id
}
