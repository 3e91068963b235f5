package messaging

import (
	"encoding/binary"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/spans"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/store"
)

// publishTrace records the publish spans of one stream. The stream's receiver owns it.
type publishTrace struct {
	stream *publishStream
	client string
	begun  []sampledBatch // of the frame that the receiver is taking
}

// sampledBatch is a batch with sampled messages, whose outcome is not known yet.
type sampledBatch struct {
	span    spans.Span
	post    int // its position in a transaction
	samples []spans.Sample
}

// begin starts the spans of a frame that was just received, and is not validated yet.
func (t *publishTrace) begin(m *perdurepb.PublishFrame) {
	t.begun = nil
	p, inflated := t.stream, 0
	if m.GetTransaction() {
		t.beginTransaction(m.GetBatch())
	} else if samples := p.messaging.Tracing.Sampled(spans.Publish, m.GetBatch(), &inflated); samples != nil {
		t.add(p.target, 0, samples)
	}
}

// beginTransaction decodes the head of the transaction only if a message is sampled.
func (t *publishTrace) beginTransaction(data []byte) {
	if len(data) < 4 || uint64(binary.LittleEndian.Uint32(data)) > uint64(min(len(data)-4, maxHead)) {
		return
	}
	n := 4 + int(binary.LittleEndian.Uint32(data))
	var head *perdurepb.Transaction
	p, inflated := t.stream, 0
	for post, rest := 0, data[n:]; post < maxParts && len(rest) > 0; post++ {
		h, err := message.ParseHeader(rest)
		if err != nil || h.Len() > len(rest) {
			return
		}
		samples := p.messaging.Tracing.Sampled(spans.Publish, rest[:h.Len()], &inflated)
		if rest = rest[h.Len():]; samples == nil {
			continue
		}
		if head == nil {
			if head = new(perdurepb.Transaction); proto.Unmarshal(data[4:n], head) != nil {
				return
			}
		}
		if post >= len(head.GetPosts()) {
			return
		}
		if into, err := p.messaging.Finder.Resolve(head.GetPosts()[post].GetEndpoint()); err == nil {
			into.Service = p.target.Service
			t.add(into, post, samples)
		}
	}
}

func (t *publishTrace) add(into *route.Target, post int, samples []spans.Sample) {
	span := span(into, spans.Publish, t.client)
	span.Start = time.Now()
	t.begun = append(t.begun, sampledBatch{span: span, post: post, samples: samples})
}

// ending returns a function that calls done, and ends the spans of the present frame. refused is as
// in submit.
func (t *publishTrace) ending(done func(store.Result, error), refused *fault.Fault) func(store.Result, error) {
	if t.begun == nil {
		return done
	}
	begun := t.begun
	return func(r store.Result, err error) {
		now := time.Now()
		done(r, err)
		var failure *fault.Fault
		switch {
		case err != nil:
			failure = fault.Of(err)
		case r.Code == store.OK: // also a repeat that this server would have refused
		case refused != nil:
			failure = refused
		default:
			failure = fault.OfResult(r)
		}
		firsts := r.Posts.IDs()
		if len(firsts) == 0 {
			firsts = []message.ID{r.First}
		}
		for _, b := range begun {
			span := b.span
			span.End, span.Duplicate = now, r.Duplicate
			if failure != nil {
				failSpan(&span, failure)
			}
			for _, span.Sample = range b.samples {
				if failure == nil && b.post < len(firsts) {
					span.ID = firsts[b.post] + message.ID(span.Sample.At)
				}
				t.stream.messaging.Tracing.Record(span)
			}
		}
	}
}

// span returns what all spans of a stream to this target have in common.
func span(t *route.Target, kind spans.Kind, client string) spans.Span {
	return spans.Span{
		Kind: kind, Cluster: t.Cluster.Name, Durability: t.Service.Durability.String(), Store: t.Store.Name, Endpoint: t.Endpoint.Name, Client: spanText(client),
	}
}

// failSpan marks a span as failed.
func failSpan(s *spans.Span, f *fault.Fault) {
	s.Reason, s.Problem = strings.TrimPrefix(f.Reason.String(), "REASON_"), spanText(f.Text)
}

// maxSpanText bounds the texts in a span that a client can choose, in bytes.
const maxSpanText = 512

func spanText(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxSpanText)], "") }
