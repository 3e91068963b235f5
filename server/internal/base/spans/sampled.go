package spans

import (
	"bytes"
	"encoding/hex"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/perdure/perdure/internal/spannames"
	"github.com/perdure/perdure/message"
)

// Sample is a sampled message. It shares no memory with its batch.
type Sample struct {
	// At is the position of the message in its batch.
	At int

	trace  trace.TraceID
	parent trace.SpanID
	flags  trace.TraceFlags
	state  string
}

// Sampled returns the sampled messages of an encoded batch, as many as the rate allows for this kind
// of span. The batch need not be valid. inflated counts the bytes that the calls for one frame or
// entry have decompressed; beyond MaxInflated, Sampled skips compressed heads.
func (r *Recorder) Sampled(kind Kind, batch []byte, inflated *int) []Sample {
	if !message.MayHaveName(batch, spannames.Traceparent) {
		return nil
	}
	h, err := message.ParseHeader(batch)
	if err != nil {
		return nil
	}
	if h.HeadCompression != message.CompressNone {
		if *inflated += h.HeadRawLen; *inflated > MaxInflated || bomb(*inflated, len(batch)) {
			return nil
		}
	}
	b, err := message.OpenBatch(batch)
	if err != nil {
		return nil
	}
	parents, states := b.HeaderValues(spannames.Traceparent), b.HeaderValues(spannames.Tracestate)
	if !parents.Any() {
		return nil
	}
	var found []Sample
	var now time.Time
	var dropped uint64
	for i := 0; i < b.Count(); i++ {
		parent, _ := parents.Value(i)
		if !flagged(parent) {
			if len(parent) >= traceparentLen {
				// A traced program gives every message a context, and samples few.
				i = parents.SkipAlike(i+1, traceparentLen-1, parent[traceparentLen-1]) - 1
			}
			continue
		}
		if dropped > 0 {
			dropped++
			continue
		}
		s, ok := parseTraceparent(parent)
		if !ok {
			continue
		}
		if now.IsZero() {
			now = time.Now()
		}
		if !r.allowances[kind].take(now) {
			dropped++
			continue
		}
		if state, _ := states.Value(i); len(state) <= maxTracestate {
			s.state = string(state)
		}
		s.At = i
		found = append(found, s)
	}
	if dropped > 0 {
		r.overRate.Add(dropped)
	}
	return found
}

func bomb(inflated, compressed int) bool {
	return inflated >= bombBytes && inflated >= bombTimes*compressed
}

// traceparentLen is the length of a traceparent of version 00:
//
//	00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
const traceparentLen = 55

// odd has the hexadecimal digits whose lowest bit is set.
var odd = [256]bool{'1': true, '3': true, '5': true, '7': true, '9': true, 'b': true, 'd': true, 'f': true}

// flagged reports whether a traceparent has the flag "sampled", provided that it is valid.
func flagged(v []byte) bool { return len(v) >= traceparentLen && odd[v[traceparentLen-1]] }

// parseTraceparent parses a flagged traceparent. Later versions may append fields. Unlike
// OpenTelemetry's propagator it allocates nothing, because invalid headers count for no rate.
func parseTraceparent(v []byte) (s Sample, ok bool) {
	var version, flags [1]byte
	ok = v[2] == '-' && v[35] == '-' && v[52] == '-' && !bytes.ContainsAny(v[:traceparentLen], "ABCDEF") &&
		unhex(version[:], v[:2]) && unhex(s.trace[:], v[3:35]) && unhex(s.parent[:], v[36:52]) && unhex(flags[:], v[53:55])
	if len(v) > traceparentLen {
		ok = ok && version[0] != 0 && v[traceparentLen] == '-'
	}
	s.flags = trace.TraceFlags(flags[0])
	return s, ok && version[0] != 0xff && s.trace.IsValid() && s.parent.IsValid()
}

func unhex(dst, src []byte) bool {
	_, err := hex.Decode(dst, src)
	return err == nil
}

// context returns the context that the publisher gave the message. An invalid tracestate is left out.
func (s *Sample) context() trace.SpanContext {
	state, _ := trace.ParseTraceState(s.state)
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: s.trace, SpanID: s.parent, TraceFlags: s.flags, TraceState: state, Remote: true})
}
